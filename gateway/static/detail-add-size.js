// Adding a size to the opened picture.

import { allowed, service } from "./api.js"
import { mayChangeOpened, onShow, refresh, save, storedImage } from "./detail-state.js"
import { find, make } from "./dom.js"
import { atFocus } from "./shapes.js"
import { SizeForm } from "./size-form.js"
import { hasHiddenArea } from "./typed-hiding.js"

/** @typedef {import("./client/index.js").Image} Image */

const UNCOVERS = "The new size shows what is hidden, because it is made from the original. To hide that, make the size in the playground."

const [opener, place] = ["add-made", "new-made"].map((id) => /** @type {HTMLElement} */ (find(id)))

/**
 * @param {string} name
 * @param {string} steps
 */
async function add(name, steps) {
  const { id } = storedImage()
  if (!(await mayChangeOpened())) return
  await save(id, ["focus"])
  const image = await service.get(id)
  // The service would give the name to the new size, and the old one would be lost.
  if (Object.hasOwn(image.renditions, name)) throw new Error(`This picture has a size named “${name}”. Choose another name under More options.`)
  const mustStay = hasHiddenArea(steps, (await allowed()).steps)
  await service.addRendition(id, name, mustStay ? steps : atFocus(steps))
  await refresh(id)
  if (storedImage()?.id !== id) return
  place.replaceChildren()
  opener.focus()
}

opener.onclick = () => {
  if (place.firstChild) return place.replaceChildren()
  if (storedImage().hides.length) place.append(make("p", { className: "note" }, UNCOVERS))
  place.append(new SizeForm("Add", add).element)
  place.querySelector("input")?.focus()
}

onShow(async (/** @type {Image} */ image, /** @type {boolean} */ isNew) => {
  if (isNew) place.replaceChildren()
  // If this fails, the service still refuses what it doesn't allow.
  const { presetsOnly } = await allowed().catch(() => ({ presetsOnly: false }))
  opener.hidden = presetsOnly || image.trashed || Boolean(image.original_deleted_at)
})
