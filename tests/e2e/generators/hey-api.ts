import * as api from "./client"
import { client } from "./client/client.gen"
import { form, headers, report, url } from "./shared"

client.setConfig({ baseUrl: url, headers, throwOnError: true })
const { id } = (await api.uploadApiV1UploadPost({ body: form })).data!
const { status } = (await api.readStatusApiV1ImagesIdStatusGet({ path: { id }, headers: { Prefer: "wait=30" } })).data!
await report(id, status, (await api.readContentApiV1ImagesIdContentGet({ path: { id } })).data!)
