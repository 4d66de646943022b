// Draws the last hour as stacked bars. Places are percentages, so the labels keep their size at any width.

/**
 * @typedef {"completed" | "failed" | "variants" | "waiting"} Series
 * @typedef {{ at: string } & Record<Series, number>} Minute
 */

const compact = new Intl.NumberFormat("en", { notation: "compact" })
const clock = new Intl.DateTimeFormat(undefined, { timeStyle: "short" })

/**
 * Makes an SVG element. An attribute that is a number is a share of the chart.
 * @type {(name: string, attributes: Record<string, string | number>, ...children: (Node | string)[]) => SVGElement}
 */
function shape(name, attributes, ...children) {
  const element = document.createElementNS("http://www.w3.org/2000/svg", name)
  for (const [key, value] of Object.entries(attributes)) element.setAttribute(key, typeof value === "number" ? `${value * 100}%` : value)
  element.append(...children)
  return element
}

/**
 * Returns a round number for the top of the axis, whose half is round too.
 * @param {number} peak
 */
function topFor(peak) {
  const unit = 10 ** Math.floor(Math.log10(Math.max(peak, 10)))
  return unit * ([1, 1.2, 1.6, 2, 3, 4, 6, 8].find((each) => each * unit >= peak) ?? 10)
}

/** @type {(chart: Element, minutes: Minute[], labels: Partial<Record<Series, string>>) => void} */
export function drawHour(chart, minutes, labels) {
  const series = /** @type {Series[]} */ (Object.keys(labels))
  const totals = minutes.map((minute) => series.reduce((sum, name) => sum + minute[name], 0))
  const peak = Math.max(...totals)
  const [top, width] = [topFor(peak), 1 / minutes.length]
  /** @param {Minute} minute */
  const inWords = (minute) => `${clock.format(new Date(minute.at))}: ${series.map((name) => `${minute[name].toLocaleString("en")} ${labels[name]}`).join(", ")}`
  const levels = [0, 0.5, 1].flatMap((y) => [
    shape("line", { x2: 1, y1: y, y2: y }),
    shape("text", { y, dx: "-8", dy: "4", "text-anchor": "end" }, compact.format(top * (1 - y))),
  ])
  const times = [["start", "1 hour ago"], ["middle", "30 min ago"], ["end", "now"]].map(([anchor, text], index) =>
    shape("text", { x: index / 2, y: 1, dy: "20", "text-anchor": anchor }, text),
  )
  const bars = minutes.map((minute, index) => {
    let y = 1
    const parts = series.filter((name) => minute[name]).map((name) => {
      // One failure among thousands still shows.
      const height = Math.max(minute[name] / top, 0.015)
      y -= height
      return shape("rect", { class: name, x: (index + 0.2) * width, y, width: width * 0.8, height, rx: "1.5" })
    })
    return shape("g", {}, shape("title", {}, inWords(minute)), ...parts)
  })
  const nothing = "None in the last hour"
  chart.replaceChildren(...levels, ...times, ...(peak ? bars : [shape("text", { x: 0.5, y: 0.3, "text-anchor": "middle" }, nothing)]))
  chart.ariaLabel = peak ? `The last hour's peak was at ${inWords(minutes[totals.indexOf(peak)])}. Now, at ${inWords(minutes[minutes.length - 1])}.` : nothing
}
