"use client"

import { createLoader } from "image-processor-client/next"

const site = process.env.NEXT_PUBLIC_SITE_SOURCE_URL

export default createLoader(process.env.NEXT_PUBLIC_SOURCE_URL, {
  prefixes: { "/": site, "/_next/static/": `${site}/_next/static` },
})
