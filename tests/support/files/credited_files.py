"""Files of each format with an author and a copyright."""

import io
from functools import cache

from PIL import Image, PngImagePlugin

from tests.support.imaging.rendering import RED
from worker.imaging.metadata.reading import Metadata

NAME = "Zoë 山田"
NOTICE = "© 2024 Łódź & <Co>"
PICTURE = Image.new("RGB", (31, 17), RED)


def saved(kind, image=PICTURE, **options):
    file = io.BytesIO()
    image.save(file, kind, **options)
    return file.getvalue()


def exif(fields=None):
    tags = Image.Exif()
    tags.update(fields or {315: NAME.encode(), 33432: NOTICE.encode(), 271: "secret", 0x8825: {18: "secret"}})
    return tags.tobytes()


def xmp(content, attributes=""):
    return (
        '<x:xmpmeta xmlns:x="adobe:ns:meta/"><r:RDF xmlns:r="http://www.w3.org/1999/02/22-rdf-syntax-ns#">'
        f'<r:Description xmlns:d="http://purl.org/dc/elements/1.1/" {attributes}>{content}'
        "</r:Description></r:RDF></x:xmpmeta>"
    ).encode()


XMP = xmp(
    f"<d:source><d:creator>secret</d:creator></d:source><d:creator><r:Seq><r:li>{NAME}</r:li></r:Seq></d:creator><d:rights><r:Alt>"
    '<r:li xml:lang="de">secret</r:li><r:li xml:lang="x-default">© 2024 Łódź &amp; &lt;Co></r:li></r:Alt></d:rights>'
)
IPTC = b"".join(
    bytes([0x1C, 2, number, 0, len(text.encode())]) + text.encode()
    for number, text in ((90, "secret"), (80, NAME), (116, NOTICE))
)


def png(texts, is_zipped=False):
    info = PngImagePlugin.PngInfo()
    for keyword, text in texts.items():
        info.add_text(keyword, text, is_zipped)
    return saved("PNG", pnginfo=info)


@cache
def sources():
    resources = b"Photoshop 3.0\x008BIM\4\4\0\0" + len(IPTC).to_bytes(4) + IPTC
    texts = {"Author": NAME, "Copyright": NOTICE, "Comment": "secret"}
    return [
        *(saved(kind, exif=exif()) for kind in ("JPEG", "PNG", "WEBP", "AVIF")),
        *(saved(kind, xmp=XMP) for kind in ("JPEG", "WEBP", "AVIF")),
        *(
            saved("TIFF", tiffinfo=tags)
            for tags in ({315: NAME.encode(), 33432: NOTICE.encode()}, {700: XMP}, {33723: IPTC})
        ),
        saved("JPEG", extra=b"\xff\xed" + (len(resources) + 2).to_bytes(2) + resources),
        png(texts),
        png(texts, is_zipped=True),
        png({"XML:com.adobe.xmp": XMP.decode()}),
        png({"Raw profile type exif": f"\nexif\n  {len(exif())}\n{exif().hex()}\n"}, is_zipped=True),
    ]


def read_credit(content, kind):
    return Metadata.read(content, kind).credit()
