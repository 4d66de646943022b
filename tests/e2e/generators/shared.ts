import { readFileSync, writeFileSync } from "node:fs"

export const url = process.env.URL!
export const headers = { Authorization: `Bearer ${process.env.TOKEN}` }
export const form = {
    image: new File([readFileSync("cat.jpg")], "cat.jpg"),
    processing: "resize:40|format:png",
    tag: ["red", "sale"],
    rendition: ["thumb=resize:20"],
}

export async function report(id: string, status: string, result: Blob) {
    writeFileSync("result", Buffer.from(await new Blob([result]).arrayBuffer()))
    console.log(id, status)
}
