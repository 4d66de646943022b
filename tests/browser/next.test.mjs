// The loader's prefixes and warnings. They need no service. test_js_client.py installs the client and runs this.

import assert from "node:assert/strict"
import { mkdirSync, writeFileSync } from "node:fs"
import { test } from "node:test"
import { createLoader } from "image-processor-client/next"

const S = "http://localhost:3000/s"
const REST = "?auto=format&fit=max&w=640"
const prefixes = {
  "/": `${S}/site`,
  "/docs/": `${S}/docs/`,
  "/account/": null,
  "/_next/static/": `${S}/site/_next/static`,
  "https://cdn.example.com/_next/static/media": new URL(`${S}/imports`),
  "https://www.example.com/our media/": `${S}/shop`,
}

function warningsIn(t, environment) {
  const before = process.env
  process.env = { ...before, NODE_ENV: "production", ...environment }
  t.after(() => Object.assign(process, { env: before }))
  const { mock } = t.mock.method(console, "warn", () => {})
  return () => mock.calls.map((call) => call.arguments[0])
}

test("the longest prefix names the source", () => {
  const loader = createLoader(`${S}/photos`, { prefixes, origin: "https://old.example.com/" })
  for (const [src, expected] of [
    ["/hero.jpg", `site/hero.jpg${REST}`],
    ["/a b/100%+é.JPG", `site/a%20b/100%25+%C3%A9.JPG${REST}`],
    ["/hero.jpg?ar=1:1&v=2", "site/hero.jpg?auto=format&fit=min&ar=1%3A1&v=2&w=640"],
    ["/docs/me.png", `docs/me.png${REST}`],
    ["/docs2/me.png", `site/docs2/me.png${REST}`],
    ["/docs/../../me.png", `site/me.png${REST}`],
    ["/_next/static/media/a.0f~3.png?dpl=7", `site/_next/static/media/a.0f~3.png${REST}`],
    ["/_next/static/immutable/media/a.1.png", `site/_next/static/immutable/media/a.1.png${REST}`],
    ["https://cdn.example.com/_next/static/media/a.1.png?dpl=7", `imports/a.1.png${REST}`],
    ["//WWW.example.com/our%20media/a+b%2B%2Fc#top", `shop/a+b%2B%2Fc${REST}`],
    ["https://www.example.com/our media/a.jpg?v=2", "shop/a.jpg?auto=format&fit=max&v=2&w=640"],
    ["sample.jpg", `photos/sample.jpg${REST}`],
    [`${S}/photos/sample.jpg?w=10`, `photos/sample.jpg${REST}`],
    ["https://old.example.com/a.jpg", `photos/a.jpg${REST}`],
  ]) {
    assert.equal(loader({ src, width: 640 }), `${S}/${expected}`, src)
  }
})

test("a picture that a source might not find stays as it is", () => {
  const loader = createLoader(`${S}/photos`, { prefixes, origin: "https://www.example.com/" })
  const own = ["/account/me.jpg", "/api/avatar/7", "/og.png?title=a", "/logo.svg", "/a//b.jpg", "/_next/image?url=a.jpg", "/docs/_next/static/media/a.1.png"]
  const remote = ["https://www.example.com/our%20media/a.jpg?token=1", "https://www.example.com/our%20media/a.jpg?ar=1:1", "https://example.org/a.jpg"]
  for (const src of [...own, ...remote, "//example.org/a.jpg", "https://"]) assert.equal(loader({ src, width: 640 }), src)
  assert.equal(loader({ src: "/our logo.svg", width: 640 }), "/our%20logo.svg")
})

test("a time in the query becomes the version", () => {
  const loader = createLoader(`${S}/photos`, { prefixes, origin: "https://old.example.com/" })
  const times = ["1774433472", "1774433472123", "1774433472.5", "20260325101112", "2026-03-25", "2026-03-25T10:11:12.000Z", "2026-03-25 10:11:12+01:00", "Wed, 25 Mar 2026 10:11:12 GMT"]
  for (const [file, expected] of [
    ["/api/media/file/hero.jpg", "site/api/media/file/hero.jpg"],
    ["https://www.example.com/our%20media/a.jpg", "shop/a.jpg"],
    ["shoes/red.jpg", "photos/shoes/red.jpg"],
    [`${S}/photos/a.jpg`, "photos/a.jpg"],
    ["https://old.example.com/a.jpg", "photos/a.jpg"],
  ]) {
    for (const name of ["", "t=", "ts=", "_=", "timestamp=", "updatedAt=", "last_modified=", "v="]) {
      for (const time of times) {
        const src = `${file}?${name}${encodeURIComponent(time)}`
        const url = new URL(loader({ src, width: 640 }), S)
        assert.equal(url.origin + url.pathname, `${S}/${expected}`, src)
        assert.deepEqual(Object.fromEntries(url.searchParams), { auto: "format", fit: "max", v: time, w: "640" }, src)
      }
    }
  }
})

test("a time goes with a version and other parameters", () => {
  const loader = createLoader(`${S}/photos`, { prefixes })
  for (const src of ["a.jpg?1774433472&v=2&ar=1:1", "/a.jpg?v=2&t=1774433472&ar=1:1", "/a.jpg?v=2&ar=1:1?1774433472", "a.jpg?1774433472?v=2&ar=1:1"]) {
    assert.deepEqual(Object.fromEntries(new URL(loader({ src, width: 1 }), S).searchParams), { auto: "format", fit: "min", ar: "1:1", v: "2,1774433472", w: "1" }, src)
  }
})

test("a query that may be a token is no time", () => {
  const loader = createLoader(`${S}/photos`, { prefixes })
  for (const query of ["t=9f86d081", "9f86d081", "123456", "token=1774433472", "expires=1774433472", "t=1774433472&sig=a", "1774433472=a"]) {
    assert.equal(loader({ src: `/a.jpg?${query}`, width: 1 }), `/a.jpg?${query}`)
  }
  assert.match(loader({ src: "a.jpg?t=Sale", width: 1 }), /&t=Sale&/)
})

test("a file with a rarer extension is a picture too", () => {
  const loader = createLoader({ prefixes })
  for (const extension of ["jfif", "jpe", "apng", "heif", "hif", "JPEG"]) {
    assert.equal(loader({ src: `/hero.${extension}`, width: 640 }), `${S}/site/hero.${extension}${REST}`)
  }
})

test("without the prefix /, such a src is still a path in the source", () => {
  const loader = createLoader(`${S}/photos`, { prefixes: { "/_next/static/": `${S}/imports` } })
  assert.equal(loader({ src: "/sample.jpg", width: 640 }), `${S}/photos/sample.jpg${REST}`)
})

test("prefixes need no other source, and take the parameters", () => {
  const loader = createLoader({ prefixes: { "/pictures/": `${S}/site` }, parameters: { q: 60 } })
  assert.equal(loader({ src: "/pictures/a.jpg", width: 1 }), `${S}/site/a.jpg?auto=format&fit=max&q=60&w=1`)
  for (const src of ["/hero.jpg", "hero.jpg", "https://example.org/pictures/a.jpg"]) assert.equal(loader({ src, width: 1 }), src)
})

test("a wrong prefix or address is refused", () => {
  for (const prefix of ["", "media/", "//example.org/", "https://", "/a?b"]) assert.throws(() => createLoader({ prefixes: { [prefix]: S } }), /A prefix must be/)
  assert.throws(() => createLoader({ prefixes: { "/": undefined } }), /must be like/)
})

for (const [name, environment, count] of [
  ["development", { NODE_ENV: "development" }, 1],
  ["build", { NEXT_PHASE: "phase-production-build" }, 1],
  ["production", {}, 0],
]) {
  test(`${name} has ${count} warning for each mistake`, (t) => {
    const warnings = warningsIn(t, environment)
    mkdirSync("public", { recursive: true })
    writeFileSync(`public/${name}.jpg`, "")
    const [plain, mapped] = [createLoader(`${S}/photos`), createLoader({ prefixes })]
    for (const width of [1, 2]) {
      for (const src of [`/${name}.jpg`, "/only-in-the-source.jpg", `${S}/photos/a.jpg?s=x`]) plain({ src, width })
      for (const src of [`/${name}.jpg`, "/account/me.jpg", "/logo.svg", `https://${name}.example/${width}.jpg`, `/${name}/_next/static/media/${width}.png`]) mapped({ src, width })
    }
    const expected = [`/${name}.jpg is in public/`, `"https://${name}.example/" to`, `"/${name}/_next/static/" to`]
    assert.equal(warnings().length, count * expected.length, warnings().join("\n"))
    for (const [index, warning] of warnings().entries()) assert.ok(warning.includes(expected[index]), warning)
  })
}

test("in development, the browser reports a source that fails, once", (t) => {
  const warnings = warningsIn(t, { NODE_ENV: "development" })
  const failed = (currentSrc) => ({ currentSrc, complete: true, naturalWidth: 0 })
  let onError
  globalThis.document = { images: [failed(`${S}/site/a.jpg?w=1`)], addEventListener: (_, listener) => (onError = listener) }
  t.after(() => delete globalThis.document)
  createLoader({ prefixes })
  for (const url of [`${S}/site/b.jpg?w=1`, `${S}/shop/c.jpg?w=1`, "https://example.org/d.jpg", undefined]) onError({ target: failed(url) })
  assert.deepEqual(warnings().map((warning) => warning.match(/\w\.jpg/)[0]), ["a.jpg", "c.jpg"])
})
