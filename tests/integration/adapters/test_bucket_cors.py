"""CORS_ORIGINS reaches the bucket, and the operator's rules stay.

tests/contract/test_blob_store.py tries it on a real one.
"""

import re

import pytest
from structlog.testing import capture_logs

from common.adapters.minio import MinioBlobStore
from gateway.tickets.routes.bucket_cors import apply_bucket_cors
from tests.support.servers.sockets import Server, http_response

SHOP = "https://shop.example"
ALLOWING = f"<AllowedHeader>*</AllowedHeader><AllowedMethod>PUT</AllowedMethod><AllowedOrigin>{SHOP}</AllowedOrigin>"
OURS = f"<CORSRule><ID>image-processor</ID>{ALLOWING}<ExposeHeader>ETag</ExposeHeader></CORSRule>"
THEIRS = (
    "<CORSRule><AllowedOrigin>*</AllowedOrigin><AllowedMethod>GET</AllowedMethod>"
    "<MaxAgeSeconds>9</MaxAgeSeconds></CORSRule>"
)


def document(rules):
    return f'<CORSConfiguration xmlns="http://s3.amazonaws.com/doc/2006-03-01/">{rules}</CORSConfiguration>'.encode()


def error(status, code):
    return http_response(f"{status} No", f"<Error><Code>{code}</Code></Error>".encode())


OK = http_response("200 OK")
NO_RULES = error(404, "NoSuchCORSConfiguration")
DENIED = error(403, "AccessDenied")


async def logged(settings, address, **changes):
    keys = settings.minio_access_key.get_secret_value(), settings.minio_secret_key.get_secret_value()
    blobs = MinioBlobStore(address, *keys, "us-east-1", 20)
    changes = {"cors_origins": [SHOP], "public_url": SHOP, "minio_upload_endpoint": address} | changes
    if address == settings.minio_endpoint:
        await blobs.check()  # creates the bucket
    with capture_logs() as logs:
        await apply_bucket_cors(settings.model_copy(update=changes), blobs)
    await blobs.close()
    return logs


async def applied(settings, *responses, **changes):
    """Returns what was written to a store that gives these responses, and the log."""
    written = []
    left = list(responses)

    async def store(reader, writer):
        while left:  # each attempt has a connection of its own
            head = await reader.readuntil(b"\r\n\r\n")
            if head.startswith(b"PUT /raw-images?cors"):
                written.append(await reader.readexactly(int(re.search(rb"Content-Length: (\d+)", head)[1])))
            writer.write(left.pop(0))

    async with Server(store) as server:
        return written, await logged(settings, server.address, **changes)


@pytest.mark.parametrize(
    ("before", "after"),
    [
        (THEIRS, [THEIRS + OURS]),
        (OURS.replace("shop", "old") + THEIRS, [THEIRS + OURS]),
        (f"<CORSRule><ID>image-processor</ID>{ALLOWING}</CORSRule>", [OURS]),
        (OURS + THEIRS, []),
        (f"<CORSRule>{ALLOWING}</CORSRule>", []),
    ],
    ids=["added", "replaced", "from an earlier release", "there already", "allowed by the operator"],
)
async def test_only_our_own_rule_changes(settings, before, after):
    written, _ = await applied(settings, http_response("200 OK", document(before)), OK)
    assert written == [*map(document, after)]


async def test_nothing_is_written_until_the_rules_could_be_read(settings, monkeypatch):
    monkeypatch.setattr("gateway.tickets.routes.bucket_cors.FIRST_PAUSE_SECONDS", 0)
    written, logs = await applied(
        settings, error(404, "NoSuchBucket"), http_response("200 OK", b"<html/>"), NO_RULES, OK
    )
    assert written == [document(OURS)]
    assert [line["log_level"] for line in logs[:2]] == ["warning"] * 2


@pytest.mark.parametrize("answers", [[DENIED], [NO_RULES, DENIED]], ids=["reading", "writing"])
async def test_a_refusal_is_one_line_that_names_the_rights(settings, answers):
    _, (line,) = await applied(settings, *answers)
    assert "s3:PutBucketCORS" in line["reason"]


async def test_origins_share_a_rule_if_the_store_refuses_one_for_each(settings):
    written, (line,) = await applied(
        settings, NO_RULES, error(400, "InvalidRequest"), OK, cors_origins=["https://b.example"]
    )
    assert [(each.count(b"<CORSRule>"), each.count(b"<AllowedOrigin>")) for each in written] == [(2, 2), (1, 2)]
    assert line["log_level"] == "info"


async def test_a_shared_rule_is_split_once(settings):
    other = "https://b.example"
    shared = document(OURS.replace("<Expose", f"<AllowedOrigin>{other}</AllowedOrigin><Expose"))
    (split,), _ = await applied(settings, http_response("200 OK", shared), OK, cors_origins=[other])
    again, _ = await applied(settings, http_response("200 OK", split), OK, cors_origins=[other])
    assert (split.count(b"<CORSRule>"), again) == (2, [])


async def test_an_older_garage_says_with_204_that_there_are_no_rules(settings):
    written, (line,) = await applied(settings, http_response("204 No Content"), OK)
    assert (written, line["log_level"]) == ([document(OURS)], "info")


@pytest.mark.parametrize(
    "answers",
    [
        [http_response("200 OK", b"<?xml version='1.0' encoding='UTF-8'?><CorsConfig/>")],
        [http_response("200 OK", b"<ListBucketResult/>")],
        [NO_RULES, error(400, "MalformedXML")],
    ],
    ids=["Google Cloud Storage", "ignores the query", "refuses the document"],
)
async def test_a_store_without_the_rules_of_s3_is_asked_once(settings, answers):
    written, (line,) = await applied(settings, *answers)
    assert len(written) == len(answers) - 1
    assert "the store's own settings" in line["reason"]


async def test_a_bad_request_that_passes_is_tried_again(settings, monkeypatch):
    monkeypatch.setattr("gateway.tickets.routes.bucket_cors.FIRST_PAUSE_SECONDS", 0)
    written, _ = await applied(settings, error(400, "RequestTimeout"), NO_RULES, OK)
    assert written == [document(OURS)]


async def test_minio_has_no_rules_for_buckets(settings, minio_endpoint):
    (line,) = await logged(settings, minio_endpoint)
    assert "the store's own settings" in line["reason"]


async def test_the_web_page_may_upload_without_any_setting(settings):
    written, _ = await applied(settings, NO_RULES, OK, cors_origins=[], public_url="https://Shop.example:443/pictures")
    assert written == [document(OURS)]


@pytest.mark.parametrize("change", [{"minio_upload_endpoint": None}, {"minio_upload_endpoint": "proxy"}])
async def test_a_bucket_that_no_page_reaches_is_left_alone(settings, change):
    assert await applied(settings, NO_RULES, OK, **change) == ([], [])
