// The exact filters by what a file says: a keyword, the credit, or one of the creators.

/** @typedef {import("./client/index.js").Embedded} Embedded */
/** @typedef {"keyword" | "credit" | "creator"} Fact The name of the service's filter. */
/** @typedef {Partial<Record<Fact, string>>} Facts */

/** @type {Record<Fact, string>} */
export const FACT_LABELS = { keyword: "Keyword", credit: "Credit", creator: "By" }

/** @type {(embedded: Embedded) => Record<Fact, string[]>} */
export function factsOf({ keywords = [], credit, creator }) {
  return { keyword: keywords, credit: credit ? [credit] : [], creator: creator?.split(/ *; +/).filter(Boolean) ?? [] }
}

/** @type {(facts: Facts) => boolean} */
export const hasFacts = (facts) => Object.keys(facts).length > 0
