// The day on which a photo was taken, and the period that a list is narrowed to. Both are in the camera's local time.

import { answerOf, find } from "./dom.js"

/** @typedef {import("./client/index.js").Image} Image */
/** @typedef {{ from: string, until: string }} Period Two days that both count. An empty one leaves that side open. */

/** @type {Period} */
export const ANY_TIME = { from: "", until: "" }

// Every time is read and written as UTC, so that the browser's zone doesn't shift it.
const DAYS = new Intl.DateTimeFormat("en", { dateStyle: "medium", timeZone: "UTC" })
const MONTHS = new Intl.DateTimeFormat("en", { month: "long", year: "numeric", timeZone: "UTC" })

/** @type {(image: Image) => string} */
export const takenAt = (image) => image.embedded?.taken_at ?? ""

/** @type {(time: string) => string} */
export const dayOf = (time) => time.slice(0, 10)

/** @type {(text: string) => boolean} */
export const isDay = (text) => /^\d{4}-\d\d-\d\d$/.test(text) && new Date(text).toJSON()?.startsWith(text)

/** @type {(period: Period) => boolean} */
export const isLimited = ({ from, until }) => Boolean(from || until)

/** @type {(image: Image, period: Period) => boolean} */
export function wasTakenIn(image, period) {
  if (!isLimited(period)) return true
  const day = dayOf(takenAt(image))
  return Boolean(day) && day >= period.from && day <= (period.until || day)
}

/** @type {(time: string) => string} */
export function timeInWords(time) {
  const day = DAYS.format(new Date(dayOf(time)))
  const [, clock, offset] = /T(\d\d:\d\d):\d\d(.*)/.exec(time) ?? []
  if (!clock) return day
  return offset ? `${day}, ${clock} (UTC${offset})` : `${day}, ${clock}`
}

/** @type {(month: string) => Period} */
function wholeMonth(month) {
  const last = new Date(`${month}-01`)
  last.setUTCMonth(last.getUTCMonth() + 1, 0)
  return { from: `${month}-01`, until: dayOf(last.toJSON()) }
}

/** @type {(period: Period) => string} */
export function periodInWords({ from, until }) {
  if (!until) return `From ${timeInWords(from)}`
  if (!from) return `Until ${timeInWords(until)}`
  if (from.endsWith("-01") && until === wholeMonth(from.slice(0, 7)).until) return MONTHS.format(new Date(from))
  return DAYS.formatRange(new Date(from), new Date(until))
}

/** @returns {Promise<Period>} `ANY_TIME` if the user cancels. */
export async function askForPeriod() {
  const dialog = /** @type {HTMLDialogElement} */ (find("period-dialog"))
  const [month, from, until] = dialog.querySelectorAll("input")
  month.oninput = () => {
    if (!isDay(`${month.value}-01`)) return
    const period = wholeMonth(month.value)
    from.value = period.from
    until.value = period.until
    until.min = from.value
  }
  from.oninput = () => {
    until.min = from.value
  }
  return (await answerOf(dialog)) ? { from: from.value, until: until.value } : ANY_TIME
}
