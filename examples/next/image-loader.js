"use client"

import { createLoader } from "image-processor-client/next"

export default createLoader(process.env.NEXT_PUBLIC_SOURCE_URL)
