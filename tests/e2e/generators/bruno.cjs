// Imports openapi.json into Bruno, and enters only the address, the token, the file and the id.
const { execFileSync } = require("node:child_process")
const { readFileSync, writeFileSync } = require("node:fs")
const { openApiToBruno } = require("@usebruno/converters")
const { stringifyRequest } = require("@usebruno/filestore")

const flatten = (item) => (item.items ? item.items.flatMap(flatten) : [item])
const read = (file) => JSON.parse(readFileSync(file, "utf8"))
const items = flatten(openApiToBruno(read("openapi.json")))

/** Sends the requests of these names, and returns their responses. */
function send(names, values) {
  const files = names.map((name, index) => {
    const item = items.find((each) => each.name === name)
    item.request.auth = { mode: "bearer", bearer: { token: process.env.TOKEN } }
    for (const row of [...item.request.params, ...item.request.body.multipartForm]) row.value = values[row.name] ?? row.value
    writeFileSync(`${index}.bru`, stringifyRequest({ ...item, examples: [] }, { format: "bru" }))
    return `${index}.bru`
  })
  const options = ["--noproxy", "--env-var", `baseUrl=${process.env.URL}`, "--reporter-json", "report.json"]
  execFileSync("bru", ["run", ...files, ...options], { encoding: "utf8" })
  return read("report.json")[0].results.map(({ response }) => response)
}

writeFileSync("bruno.json", JSON.stringify({ version: "1", name: "trial", type: "collection" }))
const [values, ...names] = process.argv.slice(2)
process.stdout.write(JSON.stringify(send(names, JSON.parse(values))))
