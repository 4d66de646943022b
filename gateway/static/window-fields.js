// The two fields in which a window is typed. Both times are in the browser's time zone.

/** @typedef {"public_from" | "public_until"} Edge */

const MINUTE_MILLISECONDS = 60_000

export const ZONE = Intl.DateTimeFormat().resolvedOptions().timeZone

/**
 * Returns what a field shows for this time, such as "2027-01-06T18:00:00".
 * @param {string | null | undefined} time
 */
export function onLocalClock(time) {
  if (!time) return ""
  const date = new Date(time)
  return new Date(date.getTime() - date.getTimezoneOffset() * MINUTE_MILLISECONDS).toISOString().slice(0, 19)
}

/**
 * Returns what the service takes for a field's value.
 * @param {string} value
 */
export const asTime = (value) => (value ? new Date(value).toISOString() : null)
