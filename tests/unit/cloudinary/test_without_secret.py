"""What somebody can do without the secret.

They have an upload preset, or a signature that was meant for another request.
"""

import asyncio
import re
import time
from types import SimpleNamespace
from unittest.mock import patch

import httpx
import pytest
from structlog.testing import capture_logs

from common.adapters.rate_limiter import WindowRateLimiter
from common.domain.accounts.payer import Party, Payer
from common.domain.processings.processing import parse
from common.domain.sources.cloudinary import API_PREFIX, Cloud, is_free
from gateway.cloudinary.anonymous_limits import MIN_COUNTED_BYTES
from tests.support.api.fake_cloud import API, BLUE, KEY, LOGIN, RED, SECRET, SVG, cloud, refusal, signed
from tests.support.api.gateway import running
from tests.support.files.pictures import coloured_pdf, photo_jpeg

VISITOR = {"upload_preset": "visitors"}


def test_our_signer_agrees_with_the_example_in_cloudinarys_reference():
    fields = {"timestamp": "1315060510", "public_id": "sample_image", "eager": "w_400,h_300,c_pad|w_260,h_200,c_crop"}
    assert signed(fields, secret="abcd")["signature"] == "bfd09f95f331f558cbd1320e67aa8d488770583e"


@pytest.mark.parametrize(
    "fields",
    [
        lambda: signed({"tags": "a&b"}, algorithm="sha256"),
        lambda: signed({"tags": "a & b"}, escapes=False),
        lambda: signed({"context": "link=/?a\\=1&b\\=2"}, escapes=False),
        lambda: signed({"timestamp": str(int(time.time() * 1000))}),
        lambda: signed({"timestamp": str(time.time() - 3500), "colors": "1"}),
        lambda: signed({}) | {"cloud_name": "demo", "resource_type": "auto", "name": "a.png", "folder": ""},
    ],
)
async def test_accepted_signatures(fields):
    async with cloud() as shop:
        assert (await shop.post(fields())).status_code == 200


def merged():
    """The same text to sign without escapes, but the folder is now a part of the context."""
    fields = signed({"context": "a=b", "folder": "users/7"})
    return {name: value for name, value in fields.items() if name != "folder"} | {"context": "a=b&folder=users/7"}


@pytest.mark.parametrize(
    ("fields", "status", "says"),
    [
        (lambda: signed({}, secret="wrong"), 401, "Invalid Signature"),
        (lambda: signed({}, secret="wrong") | VISITOR, 401, "Invalid Signature"),
        (lambda: signed({}) | {"signature": "ü"}, 401, "Invalid Signature"),
        (lambda: signed({}) | {"public_id": "logo"}, 401, "String to sign - 'public_id=logo&timestamp="),
        (lambda: signed({"folder": "a"}) | {"folder": ["a", "b"]}, 401, "Invalid Signature"),
        (lambda: signed({"from_public_id": "a", "to_public_id": "b"}), 401, "Invalid Signature"),
        (merged, 401, "Invalid Signature"),
        (lambda: signed({}) | {"api_key": "other"}, 401, "Unknown API key"),
        (lambda: signed({"timestamp": str(int(time.time()) - 3700)}), 400, "Stale request"),
        (lambda: signed({"timestamp": str(int(time.time()) + 3700)}), 400, "Stale request"),
        (lambda: signed({"timestamp": "nan"}), 400, "Invalid timestamp"),
        (lambda: signed({}) | {"timestamp": ""}, 400, "Missing required parameter - timestamp"),
        (lambda: {"api_key": KEY}, 400, "Upload preset must be specified"),
        (lambda: {"upload_preset": "own"}, 400, "must be whitelisted"),
        (lambda: VISITOR | {"transformation": "w_10"}, 400, "Only a signed upload"),
        (lambda: VISITOR | {"eager": "w_10"}, 400, "Only a signed upload"),
        (lambda: VISITOR | {"format": "jpg"}, 400, "Only a signed upload"),
        (lambda: VISITOR | {"moderation": "manual"}, 400, "isn't supported"),
    ],
)
async def test_refused_senders(fields, status, says):
    async with cloud(upload_presets={"visitors": {}, "own": {"unsigned": False}}) as shop:
        with capture_logs() as logs:
            found = refusal(await shop.post(fields()))
        assert (found[0], says in found[1]) == (status, True), found
        assert not shop.world.blobs.objects
        assert SECRET not in str(logs)


@pytest.mark.parametrize("more", [{"folder": "users/7"}, {"overwrite": "false"}, {"tags": "a"}])
async def test_signature_of_an_upload_destroys_nothing(more):
    async with cloud() as shop:
        result = await shop.upload(public_id="a")
        assert refusal(await shop.call("destroy", public_id="a", **more))[0] == 401
        as_request = {"public_id": "a", "version": result["version"], "signature": result["signature"], "api_key": KEY}
        assert (
            refusal(await shop.http.post(f"{API}/image/destroy", data=as_request | {"timestamp": int(time.time())}))[0]
            == 401
        )
        assert len(await shop.images()) == 1


async def test_secret_opens_only_its_own_cloud():
    other = {"owner": "bob", "cloudinary_url": f"cloudinary://{KEY}:another@other"}
    async with cloud(beside={"other": other}) as shop:
        assert (await shop.http.get(f"{API}/ping", auth=LOGIN)).json() == {"status": "ok"}
        for headers in ({}, {"Authorization": "Basic ü".encode()}, {"Authorization": "Bearer alice-token"}):
            assert refusal(await shop.http.get(f"{API}/resources/image", headers=headers))[0] == 401
        assert refusal(await shop.http.get("/cloudinary/v1_1/other/ping", auth=LOGIN))[0] == 401
        assert (
            refusal(await shop.http.post("/cloudinary/v1_1/other/upload", data=signed({}), files={"file": RED}))[0]
            == 401
        )
        assert (await shop.http.get("/api/v1/images", auth=LOGIN)).status_code == 401
        assert (await shop.http.get("/api/v1/images", headers={"Authorization": f"Bearer {SECRET}"})).status_code == 401


async def test_no_route_works_without_the_secret():
    async with cloud() as shop:
        await shop.upload(public_id="a", tags="a")
        wrong = signed(
            {"public_id": "a", "from_public_id": "a", "to_public_id": "b", "public_ids": "a"}, secret="wrong"
        )
        routes = [
            route for route in shop.world.app.routes if route.path.startswith(API_PREFIX) and "{rest" not in route.path
        ]
        for route in routes:
            path = re.sub(r"\{\w+:path\}", "a", route.path).format(cloud="demo")
            assert (
                refusal(await shop.http.request(*route.methods, path, params=wrong, auth=(KEY, "wrong")))[0] == 401
            ), path
        assert len(routes) > 10


async def test_without_a_cloud_there_is_nothing():
    async with running() as world:
        assert refusal(await world.http.post(f"{API}/image/upload", data=signed({}), files={"file": RED}))[0] == 404
        assert (await world.http.get("/cloudinary/demo/image/upload/a.png")).status_code == 404


async def test_secure_url_works_when_strangers_have_spent_the_sources_budget():
    async with cloud(pdf=True) as shop:
        shop.world.ports.budgets._values["shop"] = WindowRateLimiter(1, 86_400)
        await shop.upload(photo_jpeg(60, 40), public_id="a")
        for path, status in (("w_10/a", 200), ("w_11/a", 429), ("q_50/a", 429), ("a.avif", 429), ("f_auto/a", 429)):
            assert (
                await shop.http.get(f"/cloudinary/demo/{path}", headers={"Accept": "image/avif"})
            ).status_code == status
        for content in (RED, photo_jpeg(60, 40), SVG, coloured_pdf("red")):
            assert (await shop.http.get((await shop.upload(content))["secure_url"])).status_code == 200


@pytest.mark.parametrize(("side", "expected"), [(5000, False), (5200, True)])
def test_another_format_is_free_only_for_a_picture_that_is_too_large_for_its_own(side, expected):
    image = SimpleNamespace(content_type="image/avif", width=side, height=side - 300)
    assert is_free(Cloud(name="demo", api_key=KEY, api_secret=SECRET), "a", image, parse("format:webp")) is expected


async def test_secure_url_of_an_unsigned_upload_spends_the_budget():
    async with cloud() as shop:
        shop.world.ports.budgets._values["shop"] = WindowRateLimiter(1, 86_400)
        urls = [(await shop.post(VISITOR)).json()["secure_url"] for _ in range(2)]
        urls.append((await shop.upload(public_id="visitors-choice"))["secure_url"])
        assert [(await shop.http.get(url)).status_code for url in urls] == [200, 429, 200]


async def test_unsigned_upload_gets_a_random_id_in_the_presets_folder():
    async with cloud() as shop:
        logo = await shop.upload(public_id="visitors/logo")
        wishes = {"public_id": "logo", "folder": "other", "overwrite": "true", "use_filename": "1", "tags": "a"}
        result = (await shop.post(wishes, BLUE, params=VISITOR)).json()
        assert re.fullmatch("visitors/[a-z0-9]{20}", result["public_id"])
        assert (await shop.colour(result["secure_url"]), await shop.colour(logo["secure_url"])) == ("blue", "red")


@pytest.mark.parametrize("content", [SVG, coloured_pdf("red")], ids=["svg", "pdf"])
async def test_unsigned_upload_takes_no_document(content):
    async with cloud(pdf=True) as shop:
        assert refusal(await shop.post(VISITOR, content)) == (
            400,
            "An unsigned upload takes no SVG or PDF. Send a PNG or JPEG.",
        )


async def test_preset_is_full_at_max_bytes_also_for_concurrent_uploads():
    async with cloud(upload_presets={"visitors": {"max_bytes": 3 * MIN_COUNTED_BYTES}}) as shop:
        await shop.upload(public_id="visitors-not/a")
        put = shop.world.blobs.put

        async def slow_put(*arguments, **how):
            await asyncio.sleep(0.02)
            await put(*arguments, **how)

        with patch.object(shop.world.blobs, "put", slow_put):
            responses = await asyncio.gather(*(shop.post(VISITOR) for _ in range(6)))
        assert sorted(each.status_code for each in responses) == [200] * 3 + [400] * 3
        assert not re.search("[0-9]", refusal(await shop.post(VISITOR))[1]), "a stranger learns no sizes"
        await shop.call("destroy", public_id=next(each for each in responses if each.is_success).json()["public_id"])
        assert (await shop.post(VISITOR)).status_code == 200


async def test_preset_has_a_rate_of_which_one_address_gets_half():
    async with cloud({"gateway_proxies": "127.0.0.1"}, upload_presets={"visitors": {"uploads_per_minute": 4}}) as shop:
        # a minute may end within the test
        shop.world.ports.budgets._values["shop/visitors"] = WindowRateLimiter(4, 86_400)
        statuses = [
            (await shop.post(VISITOR, headers={"X-Forwarded-For": f"192.0.2.{last}"})).status_code for last in "1112234"
        ]
        assert statuses == [200, 200, 420, 200, 200, 420, 420]
        await shop.upload()


async def test_only_stored_uploads_of_strangers_count_against_the_owners_rate():
    async with cloud({"gateway_proxies": "127.0.0.1"}, ports={"limiter": WindowRateLimiter(2, 86_400)}) as shop:
        first, second = ({"X-Forwarded-For": f"192.0.2.{last}"} for last in "12")
        assert [(await shop.post(signed({}, secret="wrong"), headers=first)).status_code for _ in range(3)] == [
            401,
            401,
            420,
        ]
        assert (await shop.post(VISITOR, headers=second)).status_code == 200
        assert [(await shop.post(signed({}))).status_code for _ in range(2)] == [200, 420]


@pytest.mark.parametrize(
    ("signs_first", "payer"), [(True, Payer("alice")), (False, Payer("alice", Party.TICKET_HOLDERS))]
)
async def test_request_takes_the_owners_slot_only_once_it_is_proven(signs_first, payer):
    parts = [(name, (None, value)) for name, value in signed({}).items()]
    file = [("file", ("a.png", RED))]
    form = httpx.Request("POST", "http://gateway", files=parts + file if signs_first else file + parts)
    body = form.read()
    held = {}

    async def slowly():
        yield body[: body.index(RED) + 20]
        held.update(shop.gateway.limits.uploads._shares.running.of)
        yield body[body.index(RED) + 20 :]

    async with cloud() as shop:
        headers = {"Content-Type": form.headers["Content-Type"]}
        response = await shop.http.post(f"{API}/image/upload", content=slowly(), headers=headers)
        assert (response.status_code, held) == (200, {payer: 1})
