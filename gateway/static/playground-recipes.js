// The playground's starting points.

import { quoted } from "./playground-steps.js"
import { user } from "./session.js"
import { title } from "./snippets.js"

/**
 * @typedef {import("./playground-steps.js").Mark} Mark
 * @typedef {{ steps: import("./playground-steps.js").Step[], presets: Record<string, string>, presets_only: boolean }} Offer
 */

/** @param {Mark[]} marks */
export const markStep = (marks) => `watermark:${marks[0]?.id ?? ""}`

/**
 * A watermark must have the picture's owner.
 * @param {{ owner: string }} image
 */
export const howToGetMark = ({ owner }) =>
  owner === user().id ? "Upload a logo, and give it the tag “watermark”." : "This picture's owner has no logo with the tag “watermark”. In a source's URL, name the logo's file with `mark=`."

/**
 * Returns each recipe's label and steps.
 * @type {(image: { filename: string, pages: number | null, duration: number | null, focus: number[] | null }, offer: Offer, marks: Mark[]) => string[][]}
 */
export function recipesFor(image, offer, marks) {
  const presets = Object.entries(offer.presets).map(([each, steps]) => [`@${each}`, offer.presets_only ? `@${each}` : steps])
  if (offer.presets_only) return presets
  const words = quoted([...title(image)].slice(0, 80).join(""))
  return [
    ...(image.pages ? [["Document preview", "page:1|resize:400|format:webp|quality:80"]] : []),
    ...(image.duration ? [["Poster", "second:1|resize:1280:down|format:webp|quality:80"]] : []),
    ["Avatar", "resize:256x256:fill:face|corners:128|format:webp|quality:80"],
    ["Responsive hero", `resize:1600x700:fill:${image.focus ? "focus" : "auto"}|format:auto|quality:80`],
    ["Social card", `resize:1200x630:fill:focus|overlay:000000cc:down:0.4:1|text:${words}:size=6p:weight=bold:lines=3|format:jpeg|quality:80`],
    ["Product on white", "trim|resize:900x900|pad:1000x1000|background:ffffff|format:jpeg|quality:80"],
    ["Screenshot", "resize:1600:down|quality:lossless|format:webp"],
    ["Hide faces", "redact:faces|resize:1200:down|format:webp|quality:80"],
    ["Watermark", `resize:1200:down|${markStep(marks)}|quality:80`],
    ...presets,
  ]
}
