import axios from "axios"
import * as api from "./client"
import { form, headers, report, url } from "./shared"

Object.assign(axios.defaults, { baseURL: url, headers })
const { id } = (await api.uploadApiV1UploadPost(form)).data
const { status } = (await api.readStatusApiV1ImagesIdStatusGet(id, { headers: { Prefer: "wait=30" } })).data
await report(id, status, (await api.readContentApiV1ImagesIdContentGet(id, { responseType: "arraybuffer" })).data)
