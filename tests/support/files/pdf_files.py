"""Builds PDF files.

Sizes are in points, of which three make four pixels.
"""

from hashlib import md5

# Red, green / blue, white, on a page of 300 × 150.
QUARTERS = "1 0 0 rg 0 75 150 75 re f 0 1 0 rg 150 75 150 75 re f 0 0 1 rg 0 0 150 75 re f"
# Source: ISO 32000-1, 7.6.3.3.
_PADDING = bytes.fromhex("28bf4e5e4e758a4164004e56fffa01082e2e00b6d0683e802f0ca9fe6453697a")
_NOTHING_ALLOWED = -64


def page(content=QUARTERS, size=(300, 150), more=""):
    return f"/Type /Page /Parent 2 0 R /MediaBox [0 0 {size[0]} {size[1]}] {more}", content


def text_page(font, text="(Hello)"):
    return page(f"BT /F 60 Tf 10 50 Td {text} Tj ET", more=f"/Resources <</Font <</F <</Type /Font {font}>> >> >>")


def stream(content, entries=""):
    return f"<<{entries} /Length {len(content)}>> stream\n{content}\nendstream"


def pdf(*pages, catalog="", objects=(), trailer=""):
    """Builds a PDF from pages.

    `objects` get the numbers from 3 on.

    A page that is None is one whose object is missing.
    """
    rest = [*objects]
    kids = []
    for each in pages:
        if each:
            rest += [stream(each[1]), f"<<{each[0]} /Contents {len(rest) + 3} 0 R>>"]
        kids.append(f"{len(rest) + 2 if each else 99999} 0 R")
    first = [
        f"<</Type /Catalog /Pages 2 0 R {catalog}>>",
        f"<</Type /Pages /Count {len(kids)} /Kids [{' '.join(kids)}]>>",
    ]
    text = "%PDF-1.7\n"
    table = ["0000000000 65535 f \n"]
    for number, body in enumerate(first + rest, 1):
        table.append(f"{len(text):010} 00000 n \n")
        text += f"{number} 0 obj {body} endobj\n"
    end = f"trailer <</Size {len(table)} /Root 1 0 R {trailer}>>\nstartxref\n{len(text)}\n%%EOF\n"
    return f"{text}xref\n0 {len(table)}\n{''.join(table)}{end}".encode("latin-1")


def encrypted(password=b""):
    """Returns QUARTERS in a file that may not be printed.

    Without a password, everybody may open it.
    """
    owner = bytes(32)
    file_id = bytes(16)
    permissions = _NOTHING_ALLOWED.to_bytes(4, "little", signed=True)
    key = md5((password + _PADDING)[:32] + owner + permissions + file_id, usedforsecurity=False).digest()[:5]
    content = _rc4(md5(key + b"\4\0\0\0\0", usedforsecurity=False).digest()[:10], QUARTERS.encode())
    entries = f"/Filter /Standard /V 1 /R 2 /P {_NOTHING_ALLOWED} /O <{owner.hex()}> /U <{_rc4(key, _PADDING).hex()}>"
    trailer = f"/Encrypt 3 0 R /ID [<{file_id.hex()}> <{file_id.hex()}>]"
    return pdf(page(content.decode("latin-1")), objects=[f"<<{entries}>>"], trailer=trailer)


def _rc4(key, data):
    state = [*range(256)]
    j = 0
    for i in range(256):
        j = (j + state[i] + key[i % len(key)]) % 256
        state[i], state[j] = state[j], state[i]
    result = bytearray()
    j = 0
    for count, byte in enumerate(data, 1):
        i = count % 256
        j = (j + state[i]) % 256
        state[i], state[j] = state[j], state[i]
        result.append(byte ^ state[(state[i] + state[j]) % 256])
    return bytes(result)
