// A shop whose visitors add photos to its products. README.md walks through it.

import { readFile } from "node:fs/promises"
import { createServer } from "node:http"
// After `npm install PATH/client/js`, this is "image-processor-client".
import { Client, InvalidWebhook, Links, verifyWebhook } from "../../client/js/index.js"

// The defaults are those of `standalone`.
const { SERVICE_URL = "http://localhost:3000", CLIENT_ID = "my-backend", CLIENT_SECRET = "secret" } = process.env
const { LINK_KEYS = "646576656c6f706d656e74206b657921", SHOP_PORT = "4000", SHOP_HOSTS = "localhost" } = process.env
const { WEBHOOK_URL = `http://localhost:${SHOP_PORT}/webhook` } = process.env

const service = new Client(SERVICE_URL, { clientId: CLIENT_ID, clientSecret: CLIENT_SECRET }, { maxAttempts: 40 })
const links = new Links(SERVICE_URL, LINK_KEYS)
const products = new Map([["tent", "Mountain tent"], ["canoe", "Red canoe"]])
const photos = new Map() // by id; a real shop has a table

const escaped = (text) => text.replace(/[&<>"]/g, (char) => `&#${char.charCodeAt(0)};`)

async function figure(image) {
  const { color = "#ddd", thumbhash } = image.placeholder ?? {} // an image without renditions has none
  const url = await links.sign(image, "resize:640x480:fill|format:webp")
  return `<figure id="${image.id}" style="background: ${color}">
    ${thumbhash ? `<canvas data-thumbhash="${thumbhash}"></canvas>` : ""}
    <img src="${url}" srcset="${await links.srcset(image, [320, 640, 1280], { ratio: 4 / 3 })}" sizes="320px"
      width="640" height="480" alt="${escaped(image.filename)}" loading="lazy"></figure>`
}

async function productPage(product) {
  const own = [...photos.values()].filter(({ tags }) => tags.includes(`product:${product}`))
  return `<!doctype html><html lang="en"><meta name="viewport" content="width=device-width"><title>${products.get(product)}</title>
    <style>
      body { font-family: system-ui; max-width: 64rem; margin: 2rem auto; padding: 0 1rem }
      figure { display: inline-block; position: relative; width: min(320px, 100%); aspect-ratio: 4 / 3; margin: 0 8px 8px 0 }
      figure > * { position: absolute; width: 100%; height: 100% }
    </style>
    <nav>${[...products].map(([id, name]) => `<a href="/products/${id}">${name}</a>`).join(" · ")}</nav>
    <h1>${products.get(product)}</h1>
    <label>Add your photo <input type="file" name="${product}" accept="image/*"></label><p role="status"></p>
    ${(await Promise.all(own.sort((a, b) => b.id.localeCompare(a.id)).map(figure))).join("")}
    <script type="module" src="/visitor.js"></script>`
}

// Here a real shop checks who the visitor is, and how many photos they have sent.
const ticketFor = (product) => service.ticket({ tags: [`product:${product}`], processing: "resize:640x480:fill|format:webp" })

async function onWebhook(request) {
  if (!(request.headers["content-length"] < 1e6)) throw new InvalidWebhook("The body is too large for an event.")
  const { data } = await verifyWebhook(Buffer.concat(await request.toArray()), request.headers, webhook.secret)
  // Events can come twice or out of order, so the shop asks what is true now.
  const image = data.id && (await service.get(data.id).catch((error) => (error.status === 404 ? null : Promise.reject(error))))
  if (image) photos.set(image.id, image)
  else photos.delete(data.id)
  return "Thank you."
}

// Returns the answer's type and body, or nothing for an unknown address.
async function route(request) {
  const [, first, name] = (request.url === "/" ? "/products/tent" : request.url).split(/[/?]/)
  const asked = `${request.method} /${first}`
  const script = (path) => readFile(new URL(path, import.meta.url)).then((code) => ["text/javascript", code], () => null)
  if (asked === "GET /products" && products.has(name)) return ["text/html", await productPage(name)]
  if (asked === "POST /tickets" && products.has(name)) return ["application/json", JSON.stringify(await ticketFor(name))]
  if (asked === "POST /webhook") return ["text/plain", await onWebhook(request)]
  if (asked === "GET /photos") return ["application/json", JSON.stringify(photos.has(name))]
  if (asked === "GET /visitor.js") return script("visitor.js")
  if (asked === "GET /client" && /^\w+\.js$/.test(name)) return script(`../../client/js/${name}`)
}

async function answer(request, response) {
  try {
    const [type, body] = (await route(request)) ?? ["text/plain"]
    response.writeHead(body ? 200 : 404, { "Content-Type": `${type}; charset=utf-8` }).end(body ?? "There is no such page.")
  } catch (error) {
    console.error(error.message)
    response.writeHead(error instanceof InvalidWebhook ? 400 : 502).end()
  }
}

// A webhook's secret is shown once. This shop stores nothing, so it replaces its webhook, and finds its photos by their tags.
for (const { id, url } of (await service.read("api/v1/webhooks")).items) {
  if (url === WEBHOOK_URL) await service.read(`api/v1/webhooks/${id}`, { method: "DELETE" })
}
const webhook = await service.read("api/v1/webhooks", { method: "POST", json: { url: WEBHOOK_URL, types: ["image.completed", "image.deleted"] } })
for (const product of products.keys()) {
  for await (const image of service.images({ tags: `product:${product}`, status: "completed" })) photos.set(image.id, image)
}
for (const host of SHOP_HOSTS.split(",")) await new Promise((done) => createServer(answer).listen(SHOP_PORT, host, done))
console.log(`The shop is at http://localhost:${SHOP_PORT}`)
