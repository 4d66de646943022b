// Uploads FILE to URL with Node's own client. Arguments: URL AUTHORIZATION FILE.
import { readFileSync } from "node:fs"

const [url, authorization, file] = process.argv.slice(2)
const body = new FormData()
body.append("image", new Blob([readFileSync(file)]), "cat.jpg")
const answer = await fetch(url, { method: "POST", headers: { authorization }, body })
console.log(await answer.text())
