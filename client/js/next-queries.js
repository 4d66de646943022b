// Reads the query of a src. Apps append a time to get past caches, and a source takes that as `v`.

const TIME_NAME = /^(_|t|ts|time|timestamp|date|d|cb|cache|cache[_-]?bust(er)?|ver|version|rev|mtime|lastmod|(last[_-]?)?(updated|modified)([_-]?at)?)$/i
// The service has the same list. A + that wasn't encoded has become a space.
const TIMES = [
  // Seconds since 1970, or their thousandths, millionths or billionths.
  /^[12]\d{9}(\d{3}){0,3}(\.\d+)?$/,
  // The ticks of .NET.
  /^6[34]\d{16}$/,
  // 20260325, 20260325101112 or 20260325T101112Z
  /^20\d{6}([T_-]?\d{4}(\d\d(\.?\d{3})?)?Z?)?$/,
  // ISO 8601, also as it stands in the names of files.
  /^\d{4}-\d\d-\d\d([T _-]\d[\d:.-]* ?(Z|UTC|[+ -][\d:]+)?)?$/,
  // HTTP's date, or a Date of JavaScript as text.
  /^(Mon|Tue|Wed|Thu|Fri|Sat|Sun),? [\w ]+ \d\d:\d\d:\d\d GMT([+ -]\d{4})?( \(.*\))?$/,
]

/** @param {string} text */
const isTime = (text) => TIMES.some((pattern) => pattern.test(text))

/**
 * Returns the time that a parameter holds, with or without a name, or null.
 * @param {[string, string]} parameter
 */
function timeIn([name, value]) {
  if (!value) return isTime(name) ? name : null
  return TIME_NAME.test(name) && isTime(value) ? value : null
}

/**
 * Returns the parameters of a query. Beside a time, a second ? counts as &.
 * @param {string} search
 * @returns {[string, string][]}
 */
function parametersOf(search) {
  const pairs = search.replace(/^\?/, "").split("&")
  const separated = pairs.flatMap((pair) => {
    const pieces = pair.split("?")
    return [...new URLSearchParams(pieces.join("&"))].some(timeIn) ? pieces : [pair]
  })
  return [...new URLSearchParams(separated.join("&"))]
}

/**
 * Returns the parameters, with all times added to `v`.
 * @param {string} search
 * @returns {Record<string, string>}
 */
export function readQuery(search) {
  const parameters = parametersOf(search)
  const query = Object.fromEntries(parameters.filter((each) => !timeIn(each)))
  const version = [query.v, ...parameters.map(timeIn)].filter(Boolean).join(",")
  return version ? { ...query, v: version } : query
}

/**
 * Splits a path in a source from its query. Any other ? belongs to the file's name.
 * @param {string} src
 */
export function splitQuery(src) {
  for (const { index } of src.matchAll(/\?/g)) {
    const search = src.slice(index)
    const [first] = parametersOf(search)
    if (/^\?[\w-]+=/.test(search) || (first && timeIn(first))) return { path: src.slice(0, index), query: readQuery(search) }
  }
  return { path: src, query: {} }
}
