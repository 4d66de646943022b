"""The work that both Celery systems do on a picture. Pillow decodes no more than the result needs."""

import io
import os

from minio import Minio
from PIL import Image

store = Minio(os.environ["MINIO_ENDPOINT"], os.environ["MINIO_ACCESS_KEY"], os.environ["MINIO_SECRET_KEY"], secure=False)
RAW, PROCESSED = os.environ["RAW_BUCKET"], os.environ["PROCESSED_BUCKET"]


def render(key: str) -> None:
    response = store.get_object(RAW, key)
    try:
        content = response.read()
    finally:
        response.close()
        response.release_conn()
    with Image.open(io.BytesIO(content)) as image:
        height = round(image.height * 800 / image.width)
        image.draft("L", (800, height))
        gray = image.convert("L")
    result = io.BytesIO()
    gray.resize((800, height), Image.Resampling.LANCZOS).save(result, "JPEG", quality=85)
    length = result.tell()
    result.seek(0)
    store.put_object(PROCESSED, key, result, length, content_type="image/jpeg")
