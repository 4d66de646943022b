// A source's URLs, and the loader for next/image. They need no service. test_js_client.py installs the client and runs this.

import assert from "node:assert/strict"
import { createHmac } from "node:crypto"
import { test } from "node:test"
import { SourceUrls } from "image-processor-client"
import { createLoader } from "image-processor-client/next"

const [ADDRESS, KEY] = ["http://localhost:3000/s/photos", "646576656c6f706d656e74206b657921"]

test("the signature covers what a browser sends", async () => {
  for (const path of ["a b/#1?.jpg", "100%+%20.jpg", "Zoë/猫,it's(1)*!.jpg"]) {
    for (const parameters of [{}, { w: 400, dl: "it's #1 & é+.jpg" }]) {
      const url = new URL(await new SourceUrls(ADDRESS, KEY).url(path, parameters))
      const [signed, signature] = (url.pathname + url.search).split(/[?&]s=/)
      assert.equal(signature, createHmac("sha256", Buffer.from(KEY, "hex")).update(signed).digest("base64url"))
      assert.equal(decodeURIComponent(url.pathname), `/s/photos/${path}`)
      assert.equal(url.searchParams.get("dl"), parameters.dl ?? null)
      const onHost = new SourceUrls("https://img.example.com/", KEY, { source: "photos" })
      assert.equal(await onHost.url(`/${path}`, parameters), url.href.replace(ADDRESS, "https://img.example.com"))
    }
  }
})

test("unsigned URLs, srcsets and mistakes", async () => {
  const urls = new SourceUrls(ADDRESS)
  assert.equal(await urls.srcset("a", [1, 2], { auto: null }), `${ADDRESS}/a?fit=max&w=1 1w, ${ADDRESS}/a?fit=max&w=2 2w`)
  assert.match(await urls.srcset("a", [1], { ar: "4:3", expiresIn: 60 }), /a\?auto=format&fit=min&ar=4%3A3&w=1&expires=\d{10} 1w$/)
  assert.equal(await urls.url("a", { expiresAt: new Date(60_500) }), `${ADDRESS}/a?expires=60`)
  for (const path of ["", "a/../b.jpg", undefined]) await assert.rejects(urls.url(path), /isn't the path/)
  await assert.rejects(urls.url("a", { expiresIn: 60, private: true }), /can't be private/)
  assert.throws(() => new SourceUrls("https://img.example.com", KEY), /give its name/)
  assert.throws(() => createLoader(undefined), /must be like/)
  assert.throws(() => createLoader(ADDRESS, { origin: "/media/" }), /full URL/)
})

test("the loader takes every spelling of a src", () => {
  const loader = createLoader(`${ADDRESS}/`, { origin: "https://www.example.com/our media" })
  const rest = "?auto=format&fit=max&w=640"
  for (const [expected, ...spellings] of [
    [`a%20b/%231%3F%2B%C3%A9.jpg${rest}`, "a b/#1?+é.jpg", "/a b/#1?+é.jpg", "/a%20b/%231%3f+%C3%A9.jpg"],
    [`100%25.jpg${rest}`, "100%.jpg", "100%25.jpg", `${ADDRESS}/100%25.jpg?w=10`],
    [`a%20b.jpg${rest}`, "https://WWW.example.com:443/our%20media/a%20b.jpg?Expires=1#top", "//www.example.com/our media/a b.jpg"],
    ["a.jpg?auto=format&fit=max&v=2&w=640", "a.jpg?v=2", "http://www.example.com/our%20media/a.jpg?v=2"],
    ["a.jpg?auto=format&fit=min&ar=1%3A1&w=640", "/a.jpg?ar=1:1"],
    [`%2F..%2Fother%2Fa.jpg${rest}`, "../other/a.jpg", "%2E%2E/other/a.jpg"],
  ]) {
    for (const src of spellings) assert.equal(loader({ src, width: 640 }), `${ADDRESS}/${expected}`, src)
  }
  const others = ["https://www.example.com/our media2/a.jpg", "https://example.org/our media/a.jpg", "/_next/static/media/a.png", `${ADDRESS}/a.jpg?s=x`, "https://"]
  for (const src of others) assert.equal(loader({ src, width: 640 }), src)
})

test("the loader's quality is the picture's, else that of its parameters", () => {
  const loader = createLoader("https://img.example.com", { parameters: { q: 60, auto: null } })
  assert.equal(loader({ src: "a.jpg", width: 1 }), "https://img.example.com/a.jpg?fit=max&q=60&w=1")
  assert.equal(loader({ src: "a.jpg", width: 1, quality: 90 }), "https://img.example.com/a.jpg?fit=max&q=90&w=1")
})
