"""Parses the same options in each dialect's URL."""

from common.config.settings import load
from common.formats import Format
from gateway.dialects import Original
from gateway.url_settings import build_url_parser

SMALL = Original(Format.PNG, (120, 90))
FORMS = {
    "imgix": "/s/p/a.png?{}",
    "imgproxy": "/imgproxy/_/{}/plain/http://localhost/p/a.png",
    "thumbor": "/thumbor/unsafe/{}/http://localhost/p/a.png",
    "cloudinary": "/cloudinary/demo/image/upload/{}/a",
}


def request(dialect, options, **fields):
    cloud = {"cloudinary_url": "cloudinary://key:secret@demo", "owner": "alice"}
    source = {"public": True} | (cloud if dialect == "cloudinary" else {"origin": "http://localhost/p/"})
    path, _, query = FORMS[dialect].format(options).partition("?")
    return build_url_parser(load(sources={"p": source | fields})).parse(path, query)


def steps(dialect, options, **fields):
    return "|".join(step.canonical for step in request(dialect, options, **fields).processing(SMALL).steps)
