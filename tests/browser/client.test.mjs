// The JavaScript client in Node.js, against the standalone mode. test_js_client.py installs and runs it.

import assert from "node:assert/strict"
import { createHash } from "node:crypto"
import { once } from "node:events"
import { readFile } from "node:fs/promises"
import { createServer } from "node:http"
import { test } from "node:test"
import { Client, InvalidWebhook, Links, NotFinished, Refused, signWebhook, text, Unreachable, uploadWithTicket, verifyWebhook, watermark } from "image-processor-client"

const { SERVICE_URL } = process.env
const service = new Client(`${SERVICE_URL}/`, { clientId: "my-backend", clientSecret: "secret" })
const links = new Links(SERVICE_URL, "646576656c6f706d656e74206b657921, 00")
const photo = await readFile("samples/sample.jpg")
const small = { processing: "resize:30" }

async function serving(t, answer, onHead) {
  const server = createServer((request, response) => {
    // A request that the client aborts has no end, and gets no response.
    const chunks = []
    request.on("data", (chunk) => chunks.push(chunk)).on("end", () => answer(request, response, Buffer.concat(chunks)))
    onHead?.()
  })
  await once(server.listen(0, "127.0.0.1"), "listening")
  t.after(() => server.close().closeAllConnections())
  return `http://localhost:${server.address().port}`
}

test("an upload and a link take each recolor, gamut:p3 and quality:lossless", async () => {
  const effects = ["sepia:80", "invert", "hue:-90", "gamma:2.2", "duotone:#400060:#ffd0a0"].map((effect) => `recolor:${effect}`)
  const processing = ["resize:30", ...effects, "gamut:p3", "quality:lossless", "format:webp"].join("|")
  const image = await service.wait(await service.upload(photo, { processing }))
  const made = [await service.download(image), await fetch(await links.sign(image, processing))]
  const [uploaded, linked] = await Promise.all(made.map(async (each) => Buffer.from(await each.arrayBuffer())))
  assert.ok(uploaded.includes("VP8L"))
  assert.deepEqual(linked, uploaded)
  await service.delete(image)
})

test("a name that looks percent-encoded is kept, whichever way it is sent", async () => {
  const byTicket = async (file) => uploadWithTicket(await service.ticket(small), file, { wait: false })
  for (const name of ["a%20b.jpg", "%22Zoë%22 _=?.jpg"]) {
    for (const send of [(file) => service.upload(file, small), (file) => service.uploadDirect(file, small), byTicket]) {
      const image = await send(new File([photo], name))
      assert.equal(image.filename, name)
      await service.delete(image)
    }
  }
})

test("a stalled body is repeated, and no other 400", async (t) => {
  const keys = []
  const url = await serving(t, ({ headers }, response) => {
    const problem = keys.push(headers["idempotency-key"]) === 1 ? { code: "stalled-body" } : {}
    response.writeHead(400).end(JSON.stringify(problem))
  })
  await assert.rejects(new Client(url, () => "token").upload(photo), { status: 400, code: null })
  assert.deepEqual(keys, [keys[0], keys[0]])
})

test("the request id goes with every way of uploading", async (t) => {
  const ids = []
  const url = await serving(t, ({ method, headers }, response) => {
    if (method === "POST") ids.push(headers["x-request-id"])
    response.end(JSON.stringify({ id: "1", upload: { method: "PUT", url: "/t/secret/file", headers: {} } }))
  })
  const client = new Client(url, () => "token")
  await client.upload(photo, { requestId: "form" })
  await client.uploadDirect(photo, { requestId: "direct" })
  await client.importUrl(url, { requestId: "import" })
  await assert.rejects(client.upload(photo, { requestId: "order 4711" }), TypeError)
  assert.deepEqual(ids, ["form", "direct", "direct", "import"])
})

test("a name's pages are listed by their numbers", async (t) => {
  const pages = { "ocr-10": 10, "ocr-2": 2, "ocr-1": 1, "ocr-null": null, "ocr-4": 1, "thumb-1": 1 }
  const renditions = Object.fromEntries(Object.entries(pages).map(([name, page]) => [name, { page }]))
  const url = await serving(t, (_, response) => response.end(JSON.stringify({ renditions })))
  const listed = await new Client(url, () => "token").pages("1", "ocr")
  assert.deepEqual(listed, [1, 2, 10].map((page) => ({ name: `ocr-${page}`, page })))
  await assert.rejects(new Client(url, () => "token").pages("1", "orc"), /no rendition orc\. It has: ocr, ocr-null, ocr-4, thumb\./)
})

test("a remake returns the new picture", async () => {
  const image = await service.wait(await service.upload(photo, small))
  const { result, remaking } = await service.remake(image, "default", "resize:20")
  assert.deepEqual([result.width, remaking], [20, false])
  await service.delete(image)
})

test("a long remake is requested once, and its failure is thrown", async (t) => {
  const methods = []
  const url = await serving(t, ({ method }, response) => {
    const state = methods.push(method) === 3 ? { remake_error: { code: "corrupt-image", detail: "Send it again." } } : { remaking: true }
    response.end(JSON.stringify({ status: "completed", error: null, ...state }))
  })
  const slow = new Client(url, () => "token")
  await assert.rejects(slow.remake("id", "thumb"), { name: "ProcessingFailed", code: "corrupt-image", message: "Send it again." })
  assert.deepEqual(methods, ["PUT", "GET", "GET"])
  await assert.rejects(slow.remake("id", "thumb", null, { seconds: 0 }), { name: "NotFinished", message: /^The picture isn't/ })
})

for (const way of ["upload", "uploadDirect"]) {
  test(`${way} reports progress, and the image is found, changed and deleted`, async () => {
    const parts = []
    const terms = { filename: "Zoë.jpg", renditions: { a: "resize:30" }, tags: way, metadata: { sku: 1 }, key: `a&b/${way}` }
    const image = await service.wait(await service[way](photo, { ...terms, onProgress: (part) => parts.push(part) }))
    assert.ok(parts[0] < 0.5 && parts.at(-1) === 1, String(parts))
    assert.equal(image.sha256, createHash("sha256").update(photo).digest("hex"))
    assert.deepEqual([image.filename, image.metadata, image.renditions.a.result.width], ["Zoë.jpg", { sku: 1 }, 30])
    assert.equal((await service.images({ tags: [way], key: terms.key }).next()).value.id, image.id)
    assert.equal((await service.download(image, { rendition: "a" })).size, image.result.size_bytes)

    await Promise.all(["x", "y", "z"].map((tag) => service.update(image, async ({ tags }) => ({ tags: [...tags, tag] }))))
    assert.deepEqual((await service.get(image.id)).tags.sort(), [way.toLowerCase(), "x", "y", "z"])
    await service.delete(image)
    await assert.rejects(service.get(image), { status: 404, slug: "not-found" })
  })
}

test("an API key is given or comes from the environment, and no error quotes it", async (t) => {
  const url = await serving(t, (request, response) => response.end(JSON.stringify(request.headers.authorization)))
  process.env.IMAGE_PROCESSOR_KEY = "ipk_variable\n"
  t.after(() => delete process.env.IMAGE_PROCESSOR_KEY)
  assert.equal(await new Client(url).read("any"), "Bearer ipk_variable")
  assert.equal(await new Client(url, { apiKey: "ipk_given" }).read("any"), "Bearer ipk_given")
  assert.throws(() => new Client(url, "ipk_hidden\nmore"), ({ message }) => message.includes("ipk_") && !message.includes("hidden"))
})

test("an admin lists accounts, and erases one", async (t) => {
  const image = await service.upload(photo, small)
  t.after(() => service.delete(image))
  const [{ account }, admin] = [await service.usage(), new Client(SERVICE_URL, { username: "admin-user", password: "password" })]
  const listed = []
  for await (const each of admin.accounts()) listed.push(each.account)
  assert.ok(listed.includes((await admin.getAccount(account)).account))

  const url = await serving(t, (request, response) => response.end(JSON.stringify({ images: `${request.method} ${request.url}` })))
  assert.equal(await new Client(url, { apiKey: "ipk_any" }).eraseAccount("a/b"), "DELETE /api/v1/accounts/a%2Fb")
  assert.equal((await admin.setQuota("a/b", 5)).max_stored_bytes, 5)
  assert.equal((await admin.setQuota("a/b", null)).max_stored_bytes, undefined)
  assert.equal((await admin.audit({ account: "a/b" }).next()).value.action, "quota.set")
  assert.ok((await admin.audit({ account: "nobody" }).next()).done)
})

test("a refused file is allowed again", async () => {
  const file = new Blob([photo, crypto.randomUUID()])
  const image = await service.upload(file, { processing: "none" })
  await service.refuseFile(image)
  await assert.rejects(service.upload(file, { processing: "none" }), { status: 409, slug: "hidden-file" })
  const listed = []
  for await (const hidden of service.hiddenFiles()) listed.push(hidden)
  const expected = { image_id: image.id, owner: image.owner, sha256: image.sha256, key: null, reason: null, binds_all: false }
  const forThisCaller = { filename: image.filename, may_lift: true, still_refused_by: null }
  assert.deepEqual(listed, [{ ...expected, ...forThisCaller, created_at: listed[0].created_at }])
  await assert.rejects(service.hiddenFiles({ owner: "another" }).next(), { status: 403 })
  await service.allowFile(image)
  assert.ok((await service.hiddenFiles().next()).done)
  await service.upload(file, { processing: "none" })
})

test("retrying all follows the cursor", async (t) => {
  const seen = []
  const url = await serving(t, (request, response, body) => {
    seen.push(`${request.method} ${request.url} ${body}`)
    response.end(JSON.stringify({ jobs: 2, next_cursor: seen.length === 1 ? "c" : null }))
  })
  const admin = new Client(url, { apiKey: "ipk_any" })
  assert.equal(await admin.retryAll("x"), 4)
  await admin.retry({ id: "a" })
  await admin.overview()
  const retries = ['{"code":"x"}', '{"code":"x","cursor":"c"}'].map((body) => `POST /api/v1/retries ${body}`)
  assert.deepEqual(seen, [...retries, "POST /api/v1/images/a/retry ", "GET /api/v1/overview "])
})

test("a service without an issuer asks for an API key", async (t) => {
  const url = await serving(t, (_, response) => response.end(JSON.stringify({ paths: { "/api/v1/images": {} } })))
  await assert.rejects(new Client(url, { username: "user", password: "password" }).usage(), /only API keys/)
})

test("a large file goes another way by itself, and makes one image with one idempotency key", async () => {
  const [large, parts] = [Buffer.concat([photo, Buffer.alloc(11e6)]), []]
  const options = { ...small, idempotencyKey: "large" }
  const image = await service.upload(large, { ...options, onProgress: (part) => parts.push(part) })
  assert.equal(image.size_bytes, large.length)
  assert.ok(parts.at(-1) === 1 && parts.every((part, index) => !index || part > parts[index - 1]), "it is sent once")
  // The service's limit is lower than the client thinks.
  assert.equal((await service.upload(new Blob([large]), { ...options, maxUploadBytes: 20e6 })).id, image.id)
})

test("a form that is too large goes where the problem says, whatever its words are", async (t) => {
  let problem
  const url = await serving(t, (request, response) => {
    if (request.url.endsWith("/images")) response.writeHead(413).end(JSON.stringify(problem))
    else response.end(JSON.stringify({ id: "direct", upload: { method: "PUT", url: `${url}/file`, headers: {} } }))
  })
  const upload = () => new Client(url, "token").upload(photo)
  problem = { detail: "Any words.", send_to: "/api/v1/uploads" }
  assert.equal((await upload()).id, "direct")
  problem = { detail: "Too many pixels, also for a direct upload." }
  await assert.rejects(upload(), { status: 413, sendTo: null, code: null })
  problem = { detail: "Any words.", code: "some-code" }
  await assert.rejects(upload(), { code: "some-code" })
})

test("a direct upload goes to the address by which the client knows the service", async (t) => {
  const puts = []
  let offered
  const url = await serving(t, ({ method, url }, response) => {
    if (method === "PUT") puts.push(url)
    response.end(JSON.stringify({ id: "a", upload: { method: "PUT", url: offered, headers: {} } }))
  })
  const publicUrl = `${url}/public`
  for (const [path, known] of [["/public/t/a/file"], ["/public/raw/a?b", { publicUrl }], ["/public/raw/a?b"], ["/publicity/a", { publicUrl }]]) {
    offered = url + path
    await new Client(`${url}/mine`, "token", { maxUploadBytes: 5, ...known }).upload(photo)
  }
  assert.deepEqual(puts, ["/mine/t/a/file", "/mine/raw/a?b", "/public/raw/a?b", "/publicity/a"])
})

test("a picture in a folder is replaced in both ways, and gets a focus", async () => {
  const options = { ...small, key: "kitchen/cups/a.jpg", replace: true }
  const ids = [(await service.upload(photo, options)).id]
  for (const way of ["upload", "uploadDirect"]) {
    const upload = await service[way](Buffer.concat([photo, Buffer.from(way)]), options)
    assert.deepEqual([upload.key, upload.replaces], [null, ids.at(-1)])
    ids.push((await service.wait(upload)).id)
  }
  const image = (await service.images({ keyPrefix: "kitchen/", order: "oldest" }).next()).value
  assert.equal(image.id, ids.at(-1))
  assert.deepEqual((await service.folders({ keyPrefix: "kitchen/" }).next()).value, { key_prefix: "kitchen/cups/" })
  assert.deepEqual(await service.sources(), [])
  await assert.rejects(service.purge("/s/shop/a.jpg"), /None of your sources has this URL/)
  await assert.rejects(service.purge({ key: "shop/a.jpg" }), /None of your sources has this key/)
  assert.equal((await service.archive({ keyPrefix: "kitchen/" })).count, 1)
  assert.equal((await service.images({ formerKey: image.key }).next()).value.id, ids.at(-2))
  const archive = await service.archive([image])
  assert.equal((await (await fetch(archive.url)).blob()).size, archive.size_bytes)
  assert.match(await service.link(await service.update(image, { focus: [0.3, 0.7] }), "resize:4x3:fill"), /fill:0.3x0.7$/)
})

test("an image is moved, found, trashed and restored", async () => {
  const image = await service.upload(photo, { processing: "none", key: "attic/a.jpg", tags: "!dusty" })
  const found = async (filter) => (await service.images({ q: "ATTIC b.jpg", ...filter }).next()).value?.id
  await assert.rejects(service.move(image), TypeError)
  await service.move(image, "attic/b.jpg")
  assert.equal(await found({ earlier: false }), image.id)
  assert.deepEqual((await service.tags({ earlier: false }).next()).value, { tag: "!dusty", count: 1 })
  await service.trash(image)
  assert.deepEqual([await found(), await found({ trashed: true })], [undefined, image.id])
  assert.equal((await service.restore(image, null)).key, "attic/b.jpg")
  const other = await service.upload(photo, { processing: "none", key: "attic/other.jpg" })
  assert.equal((await service.move(image, other.key, { replace: true })).replaces, other.id)
  await service.delete(other)
  await service.move(image, "attic/b.jpg")
  assert.equal((await service.restore(await service.trash(image), "attic/c.jpg")).key, "attic/c.jpg")
  await assert.rejects(service.deleteImages({ tag: undefined, keyPrefix: "attic/" }), TypeError)
  assert.equal(await service.deleteImages({ tag: "!dusty", dryRun: true }), 1)
  assert.equal(await service.deleteImages({ tag: "!dusty" }), 1)
  assert.equal(await service.deleteImages({ keyPrefix: "attic/", forever: true }), 1)
  await assert.rejects(service.get(image), { status: 404 })
})

test("deleting many throws after its last page if some are on hold", async (t) => {
  const url = await serving(t, (_, response, body) => {
    const page = JSON.parse(body).cursor ? { images: 3, held: 0, next_cursor: null } : { images: 1, held: 2, next_cursor: "c" }
    response.setHeader("Content-Type", "application/json").end(JSON.stringify(page))
  })
  const client = new Client(url, () => "token")
  assert.equal(await client.deleteImages({ tag: "a", forever: true, dryRun: true }), 4)
  await assert.rejects(client.deleteImages({ tag: "a", forever: true }), { name: "SomeOnHold", deleted: 4, held: 2 })
})

test("steps are listed and previewed, and a rendition is deleted", async () => {
  const image = await service.upload(photo, small)
  assert.equal((await service.steps())[0].name, "resize")
  assert.equal((await service.preview(image, "resize:9|format:png")).type, "image/png")
  assert.equal(await service.sourceUrl(image, "resize:9"), null)
  assert.deepEqual(await service.readUrl(await service.link(image, "resize:9")), { image_id: image.id, processing: "resize:9" })
  await service.addRendition(image, "later", "resize:9")
  await service.deleteRendition(image, "later")
  assert.deepEqual(Object.keys((await service.get(image)).renditions), ["default"])
})

test("a ticket allows its uploads and no more", async () => {
  const ticket = await service.ticket({ ...small, maxUploads: 1, expiresIn: 120 })
  assert.equal((await uploadWithTicket(ticket, photo)).result.width, 30)
  await assert.rejects(uploadWithTicket(ticket.url, photo), { slug: "ticket-expired" })
})

test("a ticket refuses small pictures, and can be deleted", async () => {
  const ticket = await service.ticket({ minWidth: 9000, minHeight: 8000 })
  await assert.rejects(uploadWithTicket(ticket, photo), { status: 422, message: /9000 wide and 8000 high/ })
  await service.deleteTicket(ticket)
  await service.deleteTicket(ticket.id)
  await assert.rejects(uploadWithTicket(ticket, photo), { slug: "ticket-expired" })
})

test("private links expire, and only the browser may cache them", async () => {
  const image = await service.wait(await service.upload(photo, small))
  const end = Math.floor(Date.now() / 1000) + 600
  const signed = await links.sign(image, "resize:30", { expiresAt: end, private: true })
  assert.ok(signed.endsWith(`/resize:30/expires:${end}:private`))
  assert.equal(await links.srcset(image, [30], { processing: "", expiresAt: new Date(end * 1000), private: true }), `${signed} 30w`)
  for (const url of [signed, await service.link(image, "resize:30", { expiresIn: 600, private: true })]) {
    assert.match((await fetch(url)).headers.get("Cache-Control"), /^private, max-age=/)
  }
  await assert.rejects(links.sign(image, "flip", { private: true }), /must expire/)
  await assert.rejects(links.sign(image, "flip", { expiresIn: 9, expiresAt: end }), /either/)
  for (const expiresAt of [Date.now(), new Date(NaN), ""]) await assert.rejects(links.sign(image, "flip", { expiresAt }), /since 1970/)
  await assert.rejects(service.link(image, "flip", { expiresAt: end }), /only expiresIn/)
})

test("the service accepts the links that the client signs", async () => {
  const image = await service.wait(await service.upload(photo, small))
  assert.equal(await links.sign(image, "resize:30"), image.result.url)
  assert.equal(await links.sign(image.id.replaceAll("-", ""), "resize:30"), image.result.url)
  assert.equal((await fetch(await links.sign(image, " Resize: 20×20 | crop:5x5+1+1|background:#ff0000", { expiresIn: 90 }))).status, 200)
  assert.equal((await fetch(await links.sign(image.id, "resize:30", { expiresIn: -5 }))).status, 410)
  const sources = (await links.srcset(image, [9000, 40, 8000], { ratio: 1 })).split(", ").map((each) => each.split(" "))
  assert.deepEqual(sources.map(([, width]) => width), ["40w", "1600w"])
  assert.equal((await fetch(sources[0][0])).status, 200)
})

test("a watermark, an automatic crop and more effort go into a srcset", async () => {
  const logo = await service.upload(photo, { processing: "none" })
  const processing = `${watermark(logo, { scale: 1 / 3 })}|effort:high`
  const [url] = (await links.srcset(logo, [40], { ratio: 2, position: "auto", processing })).split(" ")
  assert.ok(url.endsWith(`/resize:40x20:fill:auto/watermark:${logo.id}:bottom-right:0.333:1/effort:high`), url)
  assert.equal((await fetch(url)).status, 200)
  assert.throws(() => watermark(logo, { opacity: 50 }), TypeError)
  assert.throws(() => watermark("logo.png"), TypeError)
})

test("a text stays text in a link, built or quoted", async () => {
  const image = { id: crypto.randomUUID(), focus: [0.3, 1] }
  const title = 'Ü "😀"|crop:1/x'
  const coded = `text:~${Buffer.from(title).toString("base64url")}:size=6p:at=0.5x1:font=~QSBC`
  for (const step of [text(title, { size: "6p", at: [0.5, 1], font: "A B" }), 'text:"Ü ""😀""|crop:1/x":size=6p:at=0.5x1:font="A B"']) {
    const url = await links.sign(image, `${step}|resize:4x3:fill`)
    assert.equal(decodeURIComponent(url.split(`${image.id}/`)[1]), `${coded}/resize:4x3:fill:0.3x1`)
  }
  assert.ok(text("😀".repeat(200)))
  for (const wrong of [[" "], ["a".repeat(201)], ["a", { color: "ffffff|flip" }], ["a", { colour: "ffffff" }]]) assert.throws(() => text(...wrong), TypeError)
})

test("a ratio and a point are taken as people write them", async () => {
  const id = crypto.randomUUID()
  for (const ratio of [16 / 9, "16:9", "16 / 9", "16x9", "1.778"]) {
    const srcset = await links.srcset(id, [160], { ratio, position: [1 / 3, 0.7], processing: watermark(id, { position: [1, 0] }) })
    assert.ok(srcset.endsWith(`/resize:160x90:fill:0.333x0.7/watermark:${id}:1x0:0.2:1 160w`), srcset)
  }
  for (const ratio of [0, Infinity, "wide", "16:0", "16:", "-16:-9", "1:2:3"]) await assert.rejects(links.srcset(id, [160], { ratio }), /ratio/)
  for (const position of [[30, 70], [0.5], { x: 0, y: 0 }]) assert.throws(() => watermark(id, { position }), /two fractions/)
})

test("a position can't add a step or an argument", async () => {
  const id = crypto.randomUUID()
  for (const position of ["center|blur:50", "center/blur:50", "top:down", "face:0.5|flip", '"top"']) {
    await assert.rejects(links.srcset(id, [400], { ratio: 1, position }), /A position is a name/)
    assert.throws(() => watermark(id, { position }), /A position is a name/)
  }
  for (const position of ["top-left", "auto", "faces", "face:0.5", "0.3x0.7"]) {
    const srcset = await links.srcset(id, [400], { ratio: 1, position })
    assert.ok(srcset.endsWith(`/resize:400x400:fill:${position}/format:auto 400w`), srcset)
  }
})

test("a fill without a position gets the image's focus", async () => {
  const image = { id: crypto.randomUUID(), focus: [0.3, 1] }
  const steps = async (processing, of = image) => decodeURIComponent((await links.sign(of, processing)).split(`${image.id}/`)[1])
  assert.equal(await steps("resize:4x3:fill"), "resize:4x3:fill:0.3x1")
  assert.equal(await steps("resize:9| Resize:4×3: FILL:down |flip"), "resize:9/Resize:4×3: FILL:0.3x1:down/flip")
  assert.equal(await steps("resize:4x3:fill/resize:2x2:fill"), "resize:4x3:fill:0.3x1/resize:2x2:fill")
  const moved = ["crop:5x5+1+1", "trim", "rotate:90", "flip", "Mirror", "pad:9x9", "margin:2"].map((step) => `${step}/resize:4x3:fill`)
  for (const same of ["resize:4x3", "resize:4x3:fill:center", "resize:4x3:fill:auto:down", "resize:4x3:fill/redact:2x2+1+1", ...moved]) assert.equal(await steps(same), same)
  for (const of of [image.id, { ...image, focus: null }]) assert.equal(await steps("resize:4x3:fill", of), "resize:4x3:fill")
  assert.match(await links.srcset(image, [40], { ratio: 2 }), /resize:40x20:fill:0.3x1\/format:auto 40w$/)
})

test("a webhook is accepted only as the service sent it", async (t) => {
  let receive
  const received = new Promise((resolve) => (receive = resolve))
  const url = await serving(t, ({ headers }, response, body) => response.end(() => receive([body, headers])))
  const { id, secret } = await service.read("api/v1/webhooks", { method: "POST", json: { url, types: ["image.failed"] } })
  await service.read(`api/v1/webhooks/${id}/test`, { method: "POST" })
  const [body, headers] = await received
  await service.read(`api/v1/webhooks/${id}`, { method: "DELETE" })

  assert.equal((await verifyWebhook(body, headers, secret)).type, "test")
  const several = new Headers({ ...headers, "webhook-signature": `v1,? ${headers["webhook-signature"]}` })
  assert.equal((await verifyWebhook(String(body), several, secret)).type, "test")
  await assert.rejects(verifyWebhook(`${body} `, headers, secret), InvalidWebhook)
  await assert.rejects(verifyWebhook(body, {}, secret), InvalidWebhook)
  await assert.rejects(verifyWebhook(JSON.parse(body), headers, secret), /not parsed JSON/)
  const clock = t.mock.method(Date, "now", () => headers["webhook-timestamp"] * 1000)
  const ours = await signWebhook(body, secret)
  clock.mock.restore()
  for (const name of ["webhook-id", "webhook-timestamp", "webhook-signature"]) assert.equal(ours[name], headers[name])
  await assert.rejects(signWebhook("{}", secret), /JSON of an event/)
  const later = Date.now() + 302_000
  t.mock.method(Date, "now", () => later)
  await assert.rejects(verifyWebhook(body, headers, secret), /five minutes/)
})

test("mistakes are named", async (t) => {
  assert.throws(() => new Client("localhost:3000", "token"), /must begin with http/)
  assert.throws(() => new Client(SERVICE_URL, { clientId: "a" }), /clientSecret/)
  await assert.rejects(new Client(SERVICE_URL, { username: "user", password: "wrong" }).get("a"), { slug: "invalid_grant" })
  assert.throws(() => service.images({ key: undefined }), /key has no value/)
  await assert.rejects(service.upload(photo, { tag: "a" }), /called tags/)
  await assert.rejects(service.upload(photo, { rendition: "a" }), /called renditions/)
  await assert.rejects(service.upload("cat.jpg"), /readFile/)
  await assert.rejects(service.upload(photo, { procesing: "flip" }), /procesing/)
  await assert.rejects(service.upload(Buffer.alloc(53e6), { onProgress() {} }), { slug: "too-large" })
  await assert.rejects(service.wait(await service.upload(photo.subarray(0, 30_000))), { code: "corrupt-image" })
  await assert.rejects(service.importUrl(await serving(t, (_, response) => response.end(photo))), { slug: "import-failed" })
})

test("an upload is repeated with one key after a lost answer, a busy service and an old token", async (t) => {
  const seen = []
  const url = await serving(t, ({ headers }, response) => {
    const status = [0, 503, 401, 202][seen.push(headers) - 1]
    status ? response.writeHead(status).end('{"id": "a"}') : response.destroy()
  })
  assert.equal((await new Client(url, (refused) => (refused ? "new" : "old")).upload(photo, { onProgress() {} })).id, "a")
  assert.deepEqual([...new Set(seen.map((headers) => headers["idempotency-key"]))].map((key) => key.length), [32])
  assert.equal(seen[3].authorization, "Bearer new")
})

test("refused clients return at different times, but never early", async (t) => {
  for (const [asked, maxSeconds, longest] of [[1, 120, 2], [60, 120, 65], [60, 63, 63]]) {
    const slept = []
    t.mock.method(globalThis, "fetch", async () => new Response("", { status: 503, headers: { "Retry-After": asked } }))
    t.mock.method(globalThis, "setTimeout", (end, milliseconds) => {
      slept.push(milliseconds / 1000)
      queueMicrotask(end)
    })
    await assert.rejects(new Client(SERVICE_URL, "token", { maxAttempts: 41, maxSeconds }).get("a"), { status: 503 })
    t.mock.reset()
    const [first, last] = [Math.min(...slept), Math.max(...slept)]
    assert.ok(slept.length === 40 && asked <= first && first + 0.3 < last && last <= longest, String(slept))
  }
})

test("waiting and repeating end at their limits", async (t) => {
  const url = await serving(t, ({ method }, response) => (method === "GET" ? response.end('{"status": "queued"}') : response.destroy()))
  const stuck = new Client(url, "token", { maxAttempts: 2 })
  await assert.rejects(stuck.wait("a", { seconds: 0 }), NotFinished)
  await assert.rejects(stuck.upload(photo), Unreachable)
  await assert.rejects(stuck.upload(photo, { maxAttempts: 9, signal: AbortSignal.timeout(50) }), { name: "TimeoutError" })
})

test("an upload can be aborted while it is being sent", async (t) => {
  for (const options of [{}, { onProgress() {} }]) {
    const stopping = new AbortController()
    const url = await serving(t, (_, response) => response.end("{}"), () => stopping.abort())
    const upload = new Client(url, "token").upload(Buffer.alloc(10e6), { ...options, signal: stopping.signal })
    await assert.rejects(upload, { name: "AbortError" })
  }
})

test("a proxy's page is told from the service's response, and isn't asked for again", async (t) => {
  const statuses = [413, 200, 200, 200, 200]
  const url = await serving(t, (_, response) => response.writeHead(statuses.shift() ?? 500, { "Content-Type": "text/html" }).end("<p>\r\n"))
  const client = new Client(url, "ipk_a")
  await assert.rejects(client.upload(photo), { name: "Refused", status: 413, slug: null, message: /^A proxy refused the file[^<]+$/ })
  for (const call of ["get", "download", "delete"]) await assert.rejects(client[call]("a"), { name: "Unreachable", message: /a web page/ })
  await assert.rejects(client.get("a"), (error) => error instanceof Unreachable && !(error instanceof Refused))
})

test("a proxy's outages at Cloudflare are repeated", async (t) => {
  for (const status of [520, 521, 522, 523, 524, 530]) {
    const statuses = [status, 202]
    const url = await serving(t, (_, response) => response.writeHead(statuses.shift()).end("{}"))
    assert.deepEqual(await new Client(url, "ipk_a").upload(photo), {})
  }
})

test("a proxy's redirect names its target, which doesn't get the key", async (t) => {
  const keys = new Set()
  const other = await serving(t, ({ headers }, response) => {
    keys.add(headers.authorization)
    response.writeHead(401).end('{"detail": "Log in."}')
  })
  const client = new Client(await serving(t, (_, response) => response.writeHead(307, { Location: `${other}/in?secret` }).end()), "ipk_a")
  const named = { name: "Refused", message: new RegExp(`redirected to ${other}/in\\. `) }
  await assert.rejects(client.get("a"), named)
  await assert.rejects(client.upload(photo, { onProgress() {} }), named)
  assert.deepEqual([...keys], [undefined])
})

test("a window takes Dates and texts, and no call drops it", async () => {
  const start = "2090-01-31T17:00:00Z"
  const image = await service.upload(photo, { ...small, public_from: new Date(start) })
  assert.equal(image.public_from, start)
  assert.equal((await service.images({ public: false }).next()).value.id, image.id)

  const changed = await service.update(image, { public_from: null, public_until: "2090-01-31T18:00:00+01:00" })
  assert.deepEqual([changed.public_from, changed.public_until], [null, start])

  await assert.rejects(service.update(image, { public_until: new Date("soon") }), /valid Date/)
  await assert.rejects(service.link(image, "resize:30", { public_until: start }), /no effect here/)
  await assert.rejects(links.sign(image, "resize:30", { publicUntil: start }), /no effect here/)
  await assert.rejects(uploadWithTicket(await service.ticket(small), photo, { public_from: start }), /no effect here/)
  await service.delete(image)
})

test("a takedown by id or by link is listed until it is lifted", async () => {
  const file = Buffer.concat([photo, Buffer.from("taken down")])
  const image = await service.upload(file, { processing: "none" })
  const link = await service.link(image, "resize:30")

  const { ended } = await service.takeDown(image, { reason: "A court order" })
  assert.deepEqual(ended.map((each) => each.id), [image.id])
  const { hidden_file } = await service.takeDownUrl(link)
  assert.equal(hidden_file.sha256, image.sha256)
  assert.equal((await service.hiddenFiles().next()).value.reason, "A court order")

  await service.allowFile(hidden_file.image_id)
  assert.ok((await service.hiddenFiles().next()).done)
  await service.delete(image)
})

test("webhooks are made, changed, listed and deleted", async () => {
  await assert.rejects(service.createWebhook("http://localhost:9/hook", ["image.completed"]), TypeError)
  const { secret, ...made } = await service.createWebhook("http://localhost:9/hook", { types: ["image.deleted"] })
  assert.match(secret, /^whsec_/)
  assert.deepEqual(await service.webhooks(), [made])

  const { event_id } = await service.testWebhook(made)
  assert.equal((await service.deliveries(made).next()).value.event_id, event_id)
  assert.equal((await service.retryDelivery(made, event_id)).event_id, event_id)
  await service.updateWebhook(made, { enabled: false })
  assert.equal((await service.getWebhook(made.id)).enabled, false)

  await service.deleteWebhook(made)
  await service.deleteWebhook(made)
  assert.deepEqual(await service.webhooks(), [])
})

test("photos are listed by the day on which they were taken", async () => {
  const image = await service.wait(await service.upload(await readFile("no-zone.jpg"), { processing: `resize:90|${text("a b", { lines: 1 })}` }))
  const days = { takenFrom: "2023-07-14", takenUntil: "2023-07-14" }

  const found = await Array.fromAsync(service.images({ ...days, order: "taken" }))

  assert.deepEqual(found.map(({ id, embedded }) => [id, embedded.caption]), [[image.id, "A lake"]])
  await service.delete(image)
})
