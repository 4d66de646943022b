// Knows which pictures were replaced. They keep their links, so they still exist, but the page lists them apart.

// Only the successor has an event, so what the page has read of its predecessor lacks `former_key`.
const replaced = new Set()

export function note({ id, former_key, replaces, status }) {
  if (former_key) replaced.add(id)
  if (replaces && status === "completed") replaced.add(replaces)
}

export const isEarlier = ({ id, key, former_key }) => !key && (Boolean(former_key) || replaced.has(id))

export const isReplacing = ({ replaces, status }) => Boolean(replaces) && status !== "completed" && status !== "failed"

// For the question before these images are deleted for good.
export const whatStays = (images) =>
  images.some(({ replaces }) => replaces) ? " Earlier versions stay in the trash until they are deleted too." : ""
