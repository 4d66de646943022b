// Follows docs/reference/api.md#in-postman: imports openapi.json, and changes only what a user of Postman would.
const { readFileSync, writeFileSync } = require("node:fs")
const { promisify } = require("node:util")
const newman = require("newman")
const converter = require("openapi-to-postmanv2")

const flatten = (item) => (item.item ? item.item.flatMap(flatten) : [item])

async function importCollection(options) {
  const description = { type: "string", data: readFileSync("openapi.json", "utf8") }
  const converted = await promisify(converter.convertV2)(description, { alwaysInheritAuthentication: true, ...options })
  const collection = converted.output[0].data
  collection.variable.find(({ key }) => key === "baseUrl").value = process.env.URL
  collection.auth = { type: "bearer", bearer: [{ key: "token", value: process.env.TOKEN }] }
  return collection
}

/** Sends the request of that name, and returns the response's body. `fill` enters the user's values. */
async function send(collection, name, fill) {
  const item = flatten(collection).find((each) => each.name === name)
  fill?.(item.request)
  const { run } = await promisify(newman.run)({ collection: { ...collection, item: [item] } })
  if (run.failures.length) throw run.failures[0].error
  const { code, stream } = run.executions[0].response
  if (code !== 200 && code !== 202) throw new Error(`${name}: ${code} ${stream}`)
  return stream
}

function enter(rows, name, values) {
  const row = rows.find(({ key }) => key === name)
  Object.assign(row, values, { disabled: false })
}

async function main() {
  const untouched = await importCollection({})
  const advised = await importCollection({ enableOptionalParameters: false })
  const upload = (collection, src) => send(collection, "Upload a picture", ({ body }) => enter(body.formdata, "image", { src }))
  await upload(untouched, "cat.jpg")
  await upload(advised, "cat.jpg")
  const { id } = JSON.parse(await upload(advised, "dog.jpg"))
  const status = await send(advised, "Read its status", ({ url, header }) => {
    enter(url.variable, "id", { value: id })
    enter(header, "Prefer", { value: "wait=30" })
  })
  writeFileSync("result", await send(advised, "Download the result", ({ url }) => enter(url.variable, "id", { value: id })))
  const { items } = JSON.parse(await send(advised, "List images"))
  process.stdout.write(JSON.stringify({ status: JSON.parse(status).status, newest: items.slice(0, 3) }))
}

main()
