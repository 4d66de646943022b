"""Random URLs without a signature, for a picture of 120 x 80 pixels, and the signature for one.

The names come from each dialect's own tables, so a new option joins by itself, with the values of ANY.
"""

import hmac
import re
from base64 import urlsafe_b64encode
from functools import cache
from unittest.mock import patch

from common.domain.delivery.link import signature_of
from gateway.dialects import imgix
from gateway.dialects.cloudinary import effects, parameters, sizing
from gateway.dialects.cloudinary.url import signature_segment, split
from gateway.dialects.imgix import names
from gateway.dialects.imgix.query import Query
from gateway.dialects.imgproxy import option_names
from gateway.dialects.thumbor import filters

ORIGIN = "http://localhost/shop/"
KEYS = {"imgproxy_key": b"key".hex(), "imgproxy_salt": b"salt".hex(), "thumbor_security_key": "key"}
PRESETS = {
    "small": "resize:60",
    "padded": "resize:60x60|pad:160x160",
    "framed": "margin:30",
    "cut": "crop:50x40+15+15",
    "turned": "rotate:90|mirror",
}
IMGPROXY_PRESETS = [
    "small=w:60",
    "padded=rs:fit:160:160/ex:1",
    "framed=pd:30",
    "cut=c:50:40:nowe:15:15",
    "turned=rot:90/fl:1",
]

# Values are separated by spaces, and the first of these is empty. Each # becomes one of PIXELS.
ANY = " 0 1 1 2 0.5 # # -# 90 true false ff8800"
PIXELS = 1, 2, 5, 10, 20, 30, 40, 60, 80, 100, 120, 300
_NAMED = " ".join(PRESETS)
# The options that move pixels, or need words. They are chosen more often.
VALUES = {
    "imgix": {
        "w": "# # 0.5",
        "h": "# # 0.5",
        "rect": "#,#,#,# 0,#,120,2 0,0,#,#",
        "preset": _NAMED,
        "dpr": "0.5 2 3",
        "ar": "#:#",
        "fit": "crop crop&w=#&h=# fill&w=#&h=# fillmax max min scale",
        "crop": "top left bottom,right entropy focalpoint&fp-z=3",
        "rot": "90 180 270",
        "flip": "h v hv",
        "pad": "#",
        "orient": "1 2 5 90 180 270",
        "trim": "auto color",
        "steps": " flip",
        "mask": "corners&corner-radius=#",
        "bri": "-100 -80 80",
        "con": "-100 -90 100",
        "monochrome": "000000 ffffff",
        "duotone": "000000,202020 ffffff,000000",
        "bg": "000000 ffffff",
    },
    "imgproxy": {
        "resize": "fit:#:# fill:#:# force:#:# fit:#:#:1:1",
        "crop": "#:# #:#:nowe:#:# 0.5:0.5:soea",
        "preset": _NAMED,
        "gravity": "no soea:#:# sm fp:0.2:0.3",
        "padding": "# #:#:#:#",
        "extend": "1 1:nowe",
        "rotate": "90 180 270",
        "flip": "1:0 0:1",
        "trim": "#",
        "auto_rotate": "0",
        "brightness": "-200 200",
        "contrast": "0.1 4",
        "colorize": "0.7:000000 0.7:ffffff",
        "gradient": "1:000000 0.9:000000",
        "enlarge": "1",
        "width": "# #/-",
        "blur_areas": "0 2:0.5:0.5:0.2:0.2",
    },
    "thumbor": {
        "rotate": "90 180 270",
        "fill": "red transparent",
        "focal": "#x#:#x#",
        "round_corner": "#,0,0,0",
        "proportion": "0.5",
        "stretch": "",
        "upscale": "",
        "sharpen": "2,1,true",
        "brightness": "-80 80",
        "contrast": "-90 100",
    },
    "cloudinary": {
        "c": " ".join(f"{mode},w_#,h_#" for mode in sizing.MODES),
        "g": " ".join(sizing.COMPASS),
        "t": _NAMED,
        "w": "# 0.5",
        "x": "#,y_#,w_#,h_#,c_crop",
        "a": "90 180 hflip vflip ignore",
        "ar": "#:#",
        "r": "# max",
        "e": " ".join(name.removeprefix("e_") for name in effects._EFFECTS | effects._RECOLORS),
    },
}
_THUMBOR_PARTS = (
    "trim",
    "#x#:#x# 0x#:120x#",
    "fit-in full-fit-in adaptive-fit-in",
    "#x# -#x0 0x-#",
    "left right",
    "top",
    "smart",
)


@cache
def option_names_of(dialect):
    if dialect == "imgix":
        # Its readers ask for each parameter by name.
        with patch.object(Query, "text", autospec=True, side_effect=Query.text) as asked:
            imgix.parse("mark=a&txt=a&fit=crop&crop=focalpoint", {})
        return sorted({*(call.args[1] for call in asked.call_args_list), *names.ALIASES})
    if dialect == "cloudinary":
        return re.findall(r"(?<=[:|])[a-z]+", parameters._PARAMETER.pattern)
    return sorted(set(option_names.SUPPORTED.values()) if dialect == "imgproxy" else filters._ARGUMENTS)


def random_url(rng, dialect):
    options = [_option(rng, dialect) for _ in range(rng.randint(1, 4))]
    if dialect == "imgix":
        return "/s/shop/a.png?" + "&".join(f"{name}={value}" for name, value in options)
    if dialect == "imgproxy":
        return "/imgproxy/unsafe/" + "".join(f"{name}:{value}/" for name, value in options) + f"plain/{ORIGIN}a.png"
    if dialect == "thumbor":
        parts = "".join(f"{_value(rng, each)}/" for each in _THUMBOR_PARTS if rng.random() < 0.4)
        return (
            f"/thumbor/unsafe/{parts}filters:"
            + ":".join(f"{name}({value})" for name, value in options)
            + f"/{ORIGIN}a.png"
        )
    chain = "".join(f"{name}_{value or 0}{rng.choice(',/')}" for name, value in options)[:-1]
    return "/cloudinary/demo/image/" + rng.choice([f"upload/{chain}/a.png", f"fetch/{chain}/{ORIGIN}a.png"])


def signed(parser, url):
    """Signs a URL in any dialect, for a parser that has KEYS."""
    _, dialect, name, rest = url.split("/", 3)
    if dialect == "s":
        return f"{url}&s={signature_of(parser.link_keys[0], url)}"
    if dialect == "cloudinary":
        signature = signature_segment(parser.clouds[name].cloud, split(f"{name}/{rest}").signed_text)
        return re.sub("/image/(upload|fetch)/", rf"\g<0>{signature}/", url, count=1)
    text, digest = (f"salt/{rest}", "sha256") if dialect == "imgproxy" else (rest, "sha1")
    signature = urlsafe_b64encode(hmac.digest(b"key", text.encode(), digest)).decode()
    return f"/{dialect}/{signature.rstrip('=') if dialect == 'imgproxy' else signature}/{rest}"


def _option(rng, dialect):
    name = rng.choice([*VALUES[dialect]] if rng.random() < 0.7 else option_names_of(dialect))
    return name, _value(rng, VALUES[dialect].get(name, ANY))


def _value(rng, choices):
    return re.sub("#", lambda _: str(rng.choice(PIXELS)), rng.choice(choices.split(" ")))
