"""Takes uploads for the Celery workers: no tokens, no checks, no rows."""

from uuid import uuid4

from celery.result import AsyncResult
from fastapi import FastAPI, Response, UploadFile
from pictures import PROCESSED, RAW, store
from tasks import app, process

api = FastAPI()


@api.get("/health")
def health() -> dict[str, str]:
    return {"status": "ok"}


@api.post("/upload", status_code=202)
def upload(image: UploadFile) -> dict[str, str]:
    key = str(uuid4())
    store.put_object(
        RAW, key, image.file, image.size or 0, content_type=image.content_type or "application/octet-stream"
    )
    process.apply_async((key,), task_id=key)
    return {"id": key}


@api.get("/images/{key}")
def state(key: str) -> dict[str, str]:
    return {"id": key, "status": AsyncResult(key, app=app).status}


@api.get("/images/{key}/content")
def content(key: str) -> Response:
    with store.get_object(PROCESSED, key) as stored:
        return Response(stored.read(), media_type="image/jpeg")
