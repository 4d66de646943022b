"""File names, as different clients write them into a form."""

import random

import pytest

from gateway.http.filenames import sent_filename
from tests.support.gateway import ALICE, PICTURE, running

HEADERS = {
    b'filename="K\xf6ln.jpg"': "Köln.jpg",
    b'filename="5 \x80.jpg"': "5 €.jpg",
    b'filename="\x81\xf6.jpg"': "ö.jpg",
    'filename="Å写真à"'.encode(): "Å写真à",
    b"filename=\"=?utf-8?B?S8O2bG4uanBn?=\"; filename*=utf-8''K%C3%B6ln.jpg": "Köln.jpg",
    b'filename="=?utf-8?B?S8O2bG4uanBn?="': "Köln.jpg",
    b'filename="=?ISO-8859-1?Q?K=F6?= =?utf-8?q?ln.jpg?="': "Köln.jpg",
    b"FILENAME*=ISO-8859-1'de'K%F6ln.jpg; filename=Koln.jpg": "Köln.jpg",
    b"filename*=UTF-8''..%2Fa%0D%0A%00.jpg": "a.jpg",
    b"filename=a.jpg; filename*=utf-8''%FF": "a.jpg",
    b"filename=\"a; filename*=utf-8''b\"": "a; filename*=utf-8''b",
    b'filename="=?utf-8?B?A?="': "=?utf-8?B?A?=",
    b'filename="100%25.jpg"': "100%25.jpg",
}


@pytest.mark.parametrize(("sent", "name"), HEADERS.items())
async def test_the_name_that_is_kept(sent, name):
    body = b"--x\r\nContent-Disposition: form-data; name=image; %b\r\n\r\n%b\r\n--x--\r\n" % (sent, PICTURE)
    async with running() as world:
        response = await world.http.post(
            "/upload", content=body, headers=ALICE | {"Content-Type": "multipart/form-data; boundary=x"}
        )
    assert response.json().get("filename") == name


def test_a_damaged_header_still_gives_a_name():
    dice = random.Random(1)
    for sent in map(bytearray, [*HEADERS] * 200):
        sent[dice.randrange(len(sent))] = dice.randrange(256)
        text = sent.decode("latin-1")
        assert isinstance(sent_filename(f"form-data; {text}", text.partition("=")[2].strip('"')), str)
