// The address of an opened picture is `#ID`, and that of its playground is `#ID/playground?steps=…`.

// Going to an admins' view or back loads the page anew. After a login, the address is restored only later.
export const adminView = () => ["workers", "activity"].find((view) => view === new URLSearchParams(location.search).get("view"))

/** @param {Record<string, string>} filters `target`, `actor` or `account` */
export const activityAddress = (filters) => `?${new URLSearchParams({ view: "activity", ...filters })}`

/**
 * `steps` is null outside the playground, and empty if the address names none.
 * @returns {{ id: string, steps: string | null }}
 */
export function addressed() {
  const [, id = "", query] = /^#(.*?)(?:\/playground(\?.*|))?$/s.exec(location.hash) ?? []
  return { id, steps: query === undefined ? null : (new URLSearchParams(query).get("steps") ?? "") }
}

/** @type {(id: string, steps: string | null) => string} */
export function addressOf(id, steps) {
  if (steps === null) return `#${id}`
  const query = String(new URLSearchParams(steps ? { steps } : {})).replace(/%3A|%3D|%40|%7C/g, decodeURIComponent)
  return `#${id}/playground${query && `?${query}`}`
}
