"""Checks a token and the file's header, stores the file, commits a row, and waits for the broker's confirmation."""

import os
import time
from functools import lru_cache
from typing import Annotated, Any
from uuid import uuid4

import jwt
from fastapi import Depends, FastAPI, HTTPException, Request, Response, UploadFile
from pictures import PROCESSED, RAW, store
from PIL import Image, UnidentifiedImageError
from same_job_tasks import execute, process, redis

api = FastAPI()
keys = jwt.PyJWKSet.from_json(os.environ["JWKS"])
execute(
    "CREATE TABLE pictures (id uuid PRIMARY KEY, owner text, filename text, status text, at timestamptz DEFAULT now())"
)


@lru_cache(1000)
def verified_claims(token: str) -> dict[str, Any]:
    return jwt.decode(token, keys[jwt.get_unverified_header(token)["kid"]], ["RS256"], {"verify_aud": False})


async def caller(request: Request) -> str:
    try:
        claims = verified_claims(request.headers["authorization"].removeprefix("Bearer "))
    except (KeyError, jwt.InvalidTokenError) as error:
        raise HTTPException(401) from error
    if claims["exp"] < time.time():
        raise HTTPException(401)
    return claims["sub"]


@api.get("/health")
def health() -> dict[str, str]:
    return {"status": "ok"}


@api.post("/upload", status_code=202)
def upload(image: UploadFile, owner: Annotated[str, Depends(caller)]) -> dict[str, str]:
    try:
        content_type = Image.open(image.file).get_format_mimetype()
    except UnidentifiedImageError as error:
        raise HTTPException(415) from error
    key = str(uuid4())
    image.file.seek(0)
    store.put_object(RAW, key, image.file, image.size, content_type=content_type)
    execute("INSERT INTO pictures VALUES (%s, %s, %s, 'PENDING')", key, owner, image.filename)
    process.delay(key, owner)
    return {"id": key}


@api.get("/images/{key}")
def state(key: str, owner: Annotated[str, Depends(caller)]) -> dict[str, str]:
    if cached := redis.get(f"{owner}:{key}"):
        return {"id": key, "status": cached.decode()}
    if row := execute("SELECT status FROM pictures WHERE id = %s AND owner = %s", key, owner):
        return {"id": key, "status": row[0]}
    raise HTTPException(404)


@api.get("/images/{key}/content")
def content(key: str, owner: Annotated[str, Depends(caller)]) -> Response:
    state(key, owner)
    with store.get_object(PROCESSED, key) as stored:
        return Response(stored.read(), media_type="image/jpeg")
