"""Links: pictures for anybody who has one, made on the first request, and nothing at all without a good signature."""

import asyncio
from contextlib import nullcontext
from datetime import UTC, datetime
from io import BytesIO
from typing import Any
from unittest.mock import AsyncMock, patch
from urllib.parse import quote
from uuid import UUID

import pytest
from structlog.testing import capture_logs

from common.config.settings import DEVELOPMENT_LINK_KEY
from common.domain.accounts.payer import Payer
from common.domain.ids import uuid7
from common.domain.images.image import Priority
from common.domain.images.rendition import AskedBy, Failure, FailureCode, ImageStatus
from common.errors import Unavailable
from common.ports.blob_store import Blob
from gateway.links import auto_format, find_picture
from tests.support.api.gateway import ALICE, BOB, MOMENT, PICTURE, RESULT, RESULT_SHA256, World, running, slug
from tests.support.api.links import CHROME, SMALL, made, render, row_of, signed
from tests.support.files.pictures import photo
from tests.support.polling import eventually

OTHER_KEY = "ab" * 32
FOREVER = "public, max-age=2592000, immutable"


async def refuse(world: World, image_id: UUID, steps: str) -> None:
    image = await world.images.claim(await row_of(world, image_id, steps), MOMENT)
    assert image is not None
    assert await world.images.fail(
        image.id, image.fence, Failure(code=FailureCode.CORRUPT_IMAGE, detail="Cut off."), MOMENT
    )
    await world.notifier.notify(image_id)


async def test_the_first_request_makes_the_picture_and_the_next_ones_get_it(world: World) -> None:
    image_id = await world.completed()

    first = await made(world, image_id, "resize:40|format:webp")
    again = await world.http.get(signed(image_id, "resize:40|format:webp"))

    assert (first.status_code, first.content) == (again.status_code, again.content) == (200, SMALL)
    row = await world.images.rendition(image_id, "resize:40|format:webp")
    assert row is not None
    assert (row.asked_by, world.images.rows[row.id].job.priority, row.owner) == (AskedBy.LINK, Priority.HIGH, "alice")
    assert len(world.images.rows) == 2
    # and the image's owner sees as many renditions as before
    assert list((await world.get("/api/v1/images/{}", image_id)).json()["renditions"]) == ["default"]


async def test_equivalent_forms_show_the_same_picture_and_are_signed_as_written(world):
    standard = "resize:40x30|background:ffffff|format:jpeg"
    written = "Resize: 40×30| background:#FFFFFF|format:JPG"
    image_id = await world.completed(processing=written)
    path = signed(image_id, written)

    responses = [
        await world.http.get(quote(each)) for each in (path, signed(image_id, standard), path.replace("JPG", "jpeg"))
    ]
    link = await world.http.post(
        f"/api/v1/images/{image_id}/links", headers=ALICE, json={"processing": "Format: Auto | FLIP"}
    )

    assert [response.status_code for response in responses] == [200, 200, 403]
    assert [row.job.rendition.processing for row in world.images.rows.values()] == [standard]
    assert link.json()["url"].endswith("/flip/format:auto")


async def test_response_is_public_and_immutable(world: World) -> None:
    image_id = await world.completed()

    response = await world.http.get(
        signed(image_id, "resize:800|grayscale"), headers={"Origin": "https://elsewhere.example"}
    )

    assert response.content == RESULT
    headers = {name: value for name, value in response.headers.items() if name != "x-request-id"}
    assert headers == {
        "cache-control": FOREVER,
        "access-control-allow-origin": "*",
        "etag": f'"{RESULT_SHA256}"',
        "accept-ranges": "bytes",
        "cache-tag": str(image_id),
        "surrogate-key": str(image_id),
        "content-type": "image/jpeg",
        "content-length": str(len(RESULT)),
        "x-content-type-options": "nosniff",
    }


@pytest.mark.parametrize("content", [SMALL, bytes(find_picture.SMALL_BYTES + 1)], ids=["small", "large"])
async def test_head_ranges_and_conditions(world: World, content: bytes) -> None:
    image_id = await world.completed()
    path = signed(image_id, "flip")
    asking = asyncio.create_task(world.http.get(path))
    await render(world, image_id, "flip", content)
    whole = await asking

    head = await world.http.head(path)
    part = await world.http.get(path, headers={"Range": "bytes=2-5"})
    known = await world.http.get(path, headers={"If-None-Match": whole.headers["ETag"]})
    beyond = await world.http.get(path, headers={"Range": "bytes=999999999-"})

    assert whole.content == content
    assert (head.status_code, head.content, head.headers["Content-Length"]) == (200, b"", str(len(content)))
    assert (part.status_code, part.content) == (206, content[2:6])
    assert part.headers["Content-Range"] == f"bytes 2-5/{len(content)}"
    assert (known.status_code, known.headers["Cache-Control"]) == (304, FOREVER)
    assert slug(beyond) == (416, "range-not-satisfiable")


@pytest.mark.parametrize(
    "asked",
    ["{}/flip", "{}/flip/mirror", "{}", "{}/", "{}/expires:1", "{}/nonsense", "not-an-id/flip", "", "{}/line%0Abreak"],
)
async def test_wrong_signature_is_refused_before_any_query(
    world: World, asked: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    image_id = await world.completed()
    good = signed(image_id, "grayscale").split("/")[2]
    monkeypatch.setattr(world.images, "linked", None)
    monkeypatch.setattr(world.images, "upload", None)

    responses = [await world.http.get(f"/i/{good}/{asked.format(each)}/x") for each in (image_id, uuid7())]

    for response in responses:
        assert slug(response) == (403, "invalid-link")
        assert response.headers["Cache-Control"] == "no-store"
    assert responses[0].json()["detail"] == responses[1].json()["detail"]
    assert not world.notifier


async def test_signature_ignores_percent_encoding_and_query(world: World) -> None:
    image_id = await world.completed()
    path = signed(image_id, "crop:4x4+1+1")
    assert (await made(world, image_id, "crop:4x4+1+1", path)).status_code == 200

    for written in (path.replace(":", "%3A").replace("+", "%2B"), f"{path}?utm_source=mail&x"):
        assert (await world.http.get(written)).content == SMALL


async def test_link_expires(world: World, monkeypatch: pytest.MonkeyPatch) -> None:
    image_id = await world.completed()
    lasting = signed(image_id, "resize:800|grayscale", 100)
    over = signed(image_id, "resize:800|grayscale", -1)

    response = await world.http.get(lasting)
    assert response.status_code == 200
    kept = int(response.headers["Cache-Control"].removeprefix("public, max-age=").partition(",")[0])
    assert response.headers["Cache-Control"].endswith(", immutable, stale-if-error=0, must-revalidate")
    assert 90 <= kept <= 100

    ended = await world.http.get(over)
    assert slug(ended) == (410, "link-expired")
    assert ended.headers["Cache-Control"] == "public, max-age=60"

    # also for somebody who asks when the picture has just been shown
    now = datetime.now(UTC).timestamp()
    monkeypatch.setattr("common.domain.delivery.link.time.time", lambda: now + 101)
    assert slug(await world.http.get(lasting)) == (410, "link-expired")


async def test_a_remembered_link_that_has_expired_starts_no_render(
    world: World, monkeypatch: pytest.MonkeyPatch
) -> None:
    # given a link that the gateway has checked, and whose picture wasn't made
    image_id = await world.completed()
    path = signed(image_id, "flip", 100)
    with patch.object(world.images, "linked", AsyncMock(side_effect=Unavailable("database", "away"))):
        assert (await world.http.get(path)).status_code == 503
    now = datetime.now(UTC).timestamp()
    monkeypatch.setattr("common.domain.delivery.link.time.time", lambda: now + 101)
    monkeypatch.setattr(find_picture, "LONGEST_WAIT_SECONDS", 1)  # no worker would end a render

    response = await world.http.get(path)

    assert await world.images.rendition(image_id, "flip") is None
    assert slug(response) == (410, "link-expired")


@pytest.mark.parametrize(
    "steps",
    [
        "enlarge",
        "crop:9000x9000+0+0",
        "resize:40|format:auto|format:png",
        pytest.param("flip|" * 20 + "format:auto", id="21 steps"),
        "expires:9999999999",
        "flip||mirror",
        "flip|expires:soon",
    ],
)
async def test_invalid_processing_is_refused(world: World, steps: str) -> None:
    image_id = await world.completed()

    response = await world.http.get(signed(image_id, steps))

    assert slug(response) == (422, "invalid-processing")
    assert response.headers["Cache-Control"] == "no-store"
    assert len(world.images.rows) == 1


async def test_deleted_image_is_not_found(world: World) -> None:
    image_id = await world.completed()
    path = signed(image_id, "flip")
    assert (await made(world, image_id, "flip")).status_code == 200

    assert (await world.http.delete(f"/api/v1/images/{image_id}", headers=ALICE)).status_code == 200

    for gone in (path, signed(image_id, "mirror"), signed(uuid7(), "flip")):
        response = await world.http.get(gone)
        assert slug(response) == (404, "not-found")
        assert response.headers["Cache-Control"] == "public, max-age=60"


async def test_links_are_logged_by_route_without_signature(world, monkeypatch):
    image_id = await world.completed()
    stored = signed(image_id, "resize:800|grayscale")

    with capture_logs() as logs:
        await world.http.get(stored)
        await world.http.head(stored)
        await world.http.get(f"{stored}/flip")
        monkeypatch.setattr(world.images, "linked", None)
        assert slug(await world.http.get(signed(image_id, "flip"))) == (500, "internal")

    lines = [line for line in logs if line["event"] == "request"]
    assert [line["status"] for line in lines] == [200, 200, 403, 500]
    assert {line["route"] for line in lines} == {"/i/{signature}/{id}/{steps:path}"}
    assert stored.split("/")[2] not in repr(lines)


async def test_store_outage_during_download_is_only_a_warning(world, monkeypatch):
    async def chunks():
        yield b"half"
        raise Unavailable("object store", "gone")

    async def receive():
        await asyncio.Event().wait()

    monkeypatch.setattr(find_picture, "SMALL_BYTES", 0)
    path = signed(await world.completed(), "resize:800|grayscale")
    monkeypatch.setattr(world.blobs, "open", lambda *_: nullcontext(Blob(size_bytes=len(RESULT), chunks=chunks())))

    with capture_logs() as logs:
        await world.app(
            {"type": "http", "method": "GET", "path": path, "query_string": b"", "headers": []}, receive, AsyncMock()
        )

    assert [line["log_level"] for line in logs] == ["warning", "info"]


async def test_keys_can_be_rotated() -> None:
    async with running(link_keys=f"{OTHER_KEY},{DEVELOPMENT_LINK_KEY}") as world:
        image_id = await world.completed()
        url = (await world.get("/api/v1/images/{}", image_id)).json()["result"]["url"]

        assert url == "http://localhost:3000" + signed(image_id, "resize:800|grayscale", key=bytes.fromhex(OTHER_KEY))
        assert (await world.http.get(url)).status_code == 200
        assert (await world.http.get(signed(image_id, "resize:800|grayscale"))).status_code == 200
        assert slug(await world.http.get(signed(image_id, "resize:800|grayscale", key=b"another"))) == (
            403,
            "invalid-link",
        )

    async with running(link_keys=OTHER_KEY) as without_old_key:
        assert slug(await without_old_key.http.get(signed(image_id, "resize:800|grayscale"))) == (403, "invalid-link")


async def test_failed_rendition_is_not_retried(world: World) -> None:
    image_id = await world.completed()
    asking = asyncio.create_task(world.http.get(signed(image_id, "flip")))
    await refuse(world, image_id, "flip")

    for response in (await asking, await world.http.get(signed(image_id, "flip"))):
        assert slug(response) == (409, "processing-failed")
        assert response.headers["Cache-Control"] == "no-store"
    row = await world.images.rendition(image_id, "flip")
    assert row is not None
    assert (row.status, row.attempts) == (ImageStatus.FAILED, 1)


async def test_concurrent_first_requests_share_rendition_and_queries(
    world: World, monkeypatch: pytest.MonkeyPatch
) -> None:
    image_id = await world.completed()
    statements = 0

    def counted(name: str) -> None:
        call = getattr(world.images, name)

        async def count(*arguments: Any) -> Any:
            nonlocal statements
            statements += 1
            return await call(*arguments)

        monkeypatch.setattr(world.images, name, count)

    asking = [asyncio.create_task(world.http.get(signed(image_id, "flip"))) for _ in range(100)]
    row_id = await row_of(world, image_id, "flip")
    for name in ("linked", "rendition", "job", "upload", "get", "add_rendition"):
        counted(name)
    await render(world, image_id, "flip")
    responses = await asyncio.gather(*asking)

    assert {(response.status_code, response.content) for response in responses} == {(200, SMALL)}
    assert [row for row in world.images.rows if row != image_id] == [row_id]
    assert statements < 10


async def test_image_change_does_not_wake_every_waiting_client(world: World) -> None:
    image_id = await world.completed()
    pictures = world.app.state.gateway.links
    asking = [asyncio.create_task(world.http.get(signed(image_id, "flip"))) for _ in range(100)]

    async def all_wait() -> bool:
        return bool(world.app.state.gateway.limits.waits.running == len(asking))

    await eventually(all_wait, "the requests to wait", 20)
    with patch.object(pictures._cache, "get", wraps=pictures._cache.get) as wakings:
        await render(world, image_id, "flip")
        responses = await asyncio.gather(*asking)

    assert {response.content for response in responses} == {SMALL}
    assert wakings.call_count < 10
    assert not pictures._waits.tasks + pictures._additions.tasks


async def test_equivalent_links_share_one_query(world: World, monkeypatch: pytest.MonkeyPatch) -> None:
    image_id = await world.completed()
    find = world.images.linked
    found = []

    async def counted(image_id: UUID, steps: str) -> Any:
        found.append(steps)
        return await find(image_id, steps)

    monkeypatch.setattr(world.images, "linked", counted)
    paths = [signed(image_id, "resize:800|grayscale", seconds) for seconds in range(100, 120)]
    paths += [signed(image_id, "resize:800|grayscale|format:auto")] * 20

    responses = [await world.http.get(path, headers={"Accept": f"x/{number},*/*"}) for number, path in enumerate(paths)]

    assert {response.status_code for response in responses} == {200}
    assert found == ["resize:800|grayscale"]


async def test_new_sizes_of_one_image_share_the_query_for_its_upload(world):
    image_id = await world.completed()
    sizes = ["resize:10", "resize:20", "resize:30"]

    with patch.object(world.images, "viewed", wraps=world.images.viewed) as queries:
        requests = [asyncio.create_task(world.http.get(signed(image_id, steps))) for steps in sizes]
        for steps in sizes:
            await row_of(world, image_id, steps)
    for steps in sizes:
        await render(world, image_id, steps)

    assert [response.content for response in await asyncio.gather(*requests)] == [SMALL] * 3
    assert queries.call_count == 1


async def test_waiting_visitors_leave_slots_for_authenticated_callers() -> None:
    async with running(max_concurrent_waits=2) as world:
        image_id = await world.completed()
        asking = asyncio.create_task(world.http.get(signed(image_id, "flip")))
        await row_of(world, image_id, "flip")

        assert slug(await world.http.get(signed(image_id, "mirror"))) == (503, "unavailable")
        waiting = await world.get("/api/v1/images/{}", await world.uploaded(), Prefer="wait=0")
        assert world.app.state.gateway.limits.waits.is_free_for(Payer("alice"))
        assert waiting.status_code == 200
        await render(world, image_id, "flip")
        assert (await asking).content == SMALL


async def image_of_bob(world: World) -> UUID:
    response = await world.http.post("/api/v1/upload", headers=BOB, files={"image": ("cat.jpg", PICTURE)})
    image_id = UUID(response.json()["id"])
    await world.complete(image_id)
    return image_id


async def test_one_owners_links_cannot_take_all_wait_slots() -> None:
    async with running(max_concurrent_waits=4) as world:
        bobs = await image_of_bob(world)
        alices = [await world.completed() for _ in range(4)]
        crowd = [asyncio.create_task(world.http.get(signed(image_id, "flip"))) for image_id in alices]
        for image_id in alices[:3]:
            await row_of(world, image_id, "flip")

        asking = asyncio.create_task(world.http.get(signed(bobs, "flip")))
        await render(world, bobs, "flip")

        assert (await asking).content == SMALL
        for image_id in alices[:3]:
            await render(world, image_id, "flip")
        assert sorted([response.status_code for response in await asyncio.gather(*crowd)]) == [200, 200, 200, 503]


async def test_downloads_of_large_picture_queue_at_the_limit(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("gateway.limits.MAX_DOWNLOADS", 10)
    async with running() as world:
        image_id = await world.completed()
        content = bytes(find_picture.SMALL_BYTES + 1)
        asking = [asyncio.create_task(world.http.get(signed(image_id, "flip"))) for _ in range(20)]

        await render(world, image_id, "flip", content)

        assert {(response.status_code, response.content) for response in await asyncio.gather(*asking)} == {
            (200, content)
        }


async def test_the_picture_is_made_even_if_nobody_waits_for_it(world: World) -> None:
    image_id = await world.completed()
    asking = asyncio.create_task(world.http.get(signed(image_id, "flip")))
    await row_of(world, image_id, "flip")
    asking.cancel()

    await render(world, image_id, "flip")

    assert (await world.http.get(signed(image_id, "flip"))).content == SMALL


async def test_timeout_is_an_uncacheable_503(world: World, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(find_picture, "LONGEST_WAIT_SECONDS", 0.1)
    image_id = await world.completed()

    response = await world.http.get(signed(image_id, "flip"))

    assert slug(response) == (503, "unavailable")
    assert (response.headers["Cache-Control"], response.headers["Retry-After"]) == ("no-store", "5")


async def test_stored_pictures_are_served_while_the_broker_hangs(world: World, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(find_picture, "LONGEST_WAIT_SECONDS", 3600)
    image_id = await world.completed()
    going_on = asyncio.Event()

    async def hang(*_: Any) -> None:
        await going_on.wait()

    monkeypatch.setattr(world.queue, "publish", hang)
    asking = [asyncio.create_task(world.http.get(signed(image_id, f"resize:{width}"))) for width in range(10, 20)]
    await row_of(world, image_id, "resize:10")

    response = await world.http.get(signed(image_id, "resize:800|grayscale"))

    assert response.content == RESULT
    world.app.state.gateway.stopping.set()
    going_on.set()
    await asyncio.gather(*asking, *world.app.state.gateway.links._queries.tasks)


async def test_shutdown_ends_waits(world: World, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(find_picture, "LONGEST_WAIT_SECONDS", 3600)
    image_id = await world.completed()
    asking = asyncio.create_task(world.http.get(signed(image_id, "flip")))
    await row_of(world, image_id, "flip")

    world.app.state.gateway.stopping.set()

    assert slug(await asking) == (503, "unavailable")


@pytest.mark.parametrize(
    ("accept", "steps"),
    [
        (CHROME, "flip|format:avif"),
        ("image/webp,*/*", "flip|format:webp"),
        ("image/avif;q=0,image/webp", "flip|format:webp"),
        ("image/webp;q=0.5,image/jpeg", "flip"),
        ("image/*", "flip"),
        ("", "flip"),
    ],
)
async def test_auto_format_picks_best_accepted_format(world: World, accept: str, steps: str) -> None:
    image_id = await world.completed()

    response = await made(world, image_id, steps, signed(image_id, "flip|format:auto"), Accept=accept)

    assert (response.status_code, response.headers["Vary"]) == (200, "Accept")
    # the next one, who knows less, gets another picture
    other = await made(world, image_id, "flip|format:png", signed(image_id, "flip|format:png"), Accept="image/png")
    assert "Vary" not in other.headers


async def test_auto_format_choice_is_cached(world: World, monkeypatch: pytest.MonkeyPatch) -> None:
    image_id = await world.completed()
    asked = []

    def expected(*arguments: Any) -> int:
        asked.append(arguments)
        return 1

    monkeypatch.setattr(auto_format, "expected_bytes", expected)
    path = signed(image_id, "resize:31|grayscale|format:auto")
    await made(world, image_id, "resize:31|grayscale|format:webp", path, Accept="image/webp")
    await world.http.get(path, headers={"Accept": "image/webp"})
    asked.clear()

    assert (await world.http.get(path, headers={"Accept": "image/webp"})).content == SMALL
    assert asked == []


async def test_auto_format_works_without_other_steps(world: World) -> None:
    image_id = await world.completed()

    assert (
        await made(world, image_id, "format:jpeg", signed(image_id, "format:auto"), Accept="*/*")
    ).status_code == 200


async def test_auto_format_keeps_animation(world: World) -> None:
    content = BytesIO()
    photo(40, 30).save(content, "GIF", save_all=True, append_images=[photo(40, 30, 2)])
    image_id = await world.completed(content=content.getvalue())

    assert (
        await made(world, image_id, "flip|format:webp", signed(image_id, "flip|format:auto"), Accept=CHROME)
    ).status_code == 200


async def test_whoever_sees_an_image_can_have_a_link_made(world: World) -> None:
    image_id = await world.completed()
    address = f"/api/v1/images/{image_id}/links"

    response = await world.http.post(address, headers=ALICE, json={"processing": "format:auto|resize:0040"})
    ending = await world.http.post(
        address, headers=ALICE, json={"processing": "resize:800|grayscale", "expires_in": 60}
    )

    assert response.status_code == ending.status_code == 201
    assert response.json() == {
        "url": f"http://localhost:3000{signed(image_id, 'resize:40|format:auto')}",
        "expires_at": None,
    }
    assert 50 < (datetime.fromisoformat(ending.json()["expires_at"]) - datetime.now(UTC)).total_seconds() <= 60
    assert (await world.http.get(ending.json()["url"])).content == RESULT
    assert slug(await world.http.post(address, headers=BOB, json={"processing": "flip"})) == (404, "not-found")


@pytest.mark.parametrize(
    ("body", "problem"),
    [
        ({"processing": "enlarge"}, "invalid-processing"),
        ({"processing": "flip|" * 20 + "format:auto"}, "invalid-processing"),
        ({"processing": "crop:9000x9000+0+0"}, "invalid-processing"),
        ({"processing": "flip", "expires_in": 0}, "validation"),
        ({"expires_in": 5}, "validation"),
    ],
)
async def test_a_link_that_could_never_work_is_not_made(world: World, body: dict[str, Any], problem: str) -> None:
    image_id = await world.completed()

    assert slug(await world.http.post(f"/api/v1/images/{image_id}/links", headers=ALICE, json=body)) == (422, problem)


async def test_where_only_presets_are_allowed_links_are_made_for_them_alone() -> None:
    async with running(
        presets={"thumb": "resize:40"}, presets_only=True, public_url="https://images.example.com/"
    ) as world:
        image_id = await world.completed()
        address = f"/api/v1/images/{image_id}/links"

        response = await world.http.post(address, headers=ALICE, json={"processing": "@thumb"})

        assert response.json()["url"] == f"https://images.example.com{signed(image_id, 'resize:40')}"
        for steps in ("resize:41", "resize:41|format:auto"):
            refused = await world.http.post(address, headers=ALICE, json={"processing": steps})
            assert slug(refused) == (422, "invalid-processing")


async def test_other_origins_may_show_a_link_whatever_the_api_allows() -> None:
    async with running(cors_origins=["https://app.example.com"]) as world:
        image_id = await world.completed()

        for origin in ("https://app.example.com", "https://elsewhere.example"):
            for path in (signed(image_id, "resize:800|grayscale"), signed(uuid7(), "flip")):
                response = await world.http.get(path, headers={"Origin": origin})
                assert response.headers["Access-Control-Allow-Origin"] == "*"
                assert "Vary" not in response.headers


async def test_cache_evicts_oldest_picture(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(find_picture, "CACHE_BYTES", find_picture.OVERHEAD_BYTES + len(SMALL))
    async with running() as world:
        image_id = await world.completed()
        for steps in ("flip", "mirror"):
            await made(world, image_id, steps)

        world.blobs.objects.clear()

        assert (await world.http.get(signed(image_id, "mirror"))).content == SMALL
        assert (await world.http.get(signed(image_id, "flip"))).is_error


async def test_waiting_client_gets_picture_after_eviction(monkeypatch: pytest.MonkeyPatch) -> None:
    # given a client that waits, and room for one picture
    monkeypatch.setattr(find_picture, "CACHE_BYTES", find_picture.OVERHEAD_BYTES + len(SMALL))
    monkeypatch.setattr(find_picture, "CACHED_SECONDS", 3600)
    monkeypatch.setattr(find_picture, "LONGEST_WAIT_SECONDS", 3600)
    async with running() as world:
        image_id = await world.completed()
        another = await world.completed()
        waiting = asyncio.create_task(world.http.get(signed(image_id, "flip")))
        await row_of(world, image_id, "flip")

        # when
        await made(world, another, "mirror")
        await render(world, image_id, "flip")

        # then
        assert (await waiting).content == SMALL
