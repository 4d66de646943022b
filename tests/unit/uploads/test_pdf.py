"""How a PDF comes in and goes out, on fakes: by upload, by ticket and through a source."""

import asyncio
from hashlib import sha256

import pytest

from common.adapters.rate_limiter import WindowRateLimiter
from common.domain.jobs.job import Lane
from common.ports.render_calls import MEASURE_SECONDS
from tests.support.api.gateway import ALICE, ORIGINAL, slug
from tests.support.api.tickets import send, ticket
from tests.support.by_path.pdf_sources import LOCKED, MANUAL, PDF, SLOW, office
from tests.support.by_path.sources import CAT, images, made, report_cost, shown, signed


def turn_pdf_off(world):
    object.__setattr__(world.app.state.gateway.url_parser.sources["shop"], "pdf", False)


@pytest.mark.parametrize("padding", [0, 2_000_000])
async def test_an_upload_is_measured_and_its_original_is_an_attachment(padding):
    async with office() as world:
        image = (await world.upload(PDF + bytes(padding), "manual.pdf", processing="resize:2000|format:gif")).json()

        assert [image[name] for name in ("content_type", "width", "height", "pages")] == [
            "application/pdf",
            794,
            1123,
            1000,
        ]
        assert world.measured == [Lane("alice")]
        assert (await world.get(ORIGINAL, image["id"])).headers["Content-Disposition"].startswith("attachment")
        assert (await world.upload()).json()["pages"] is None


@pytest.mark.parametrize(
    ("content", "status", "detail"), [(LOCKED, 415, "password"), (SLOW, 413, "too long"), (PDF, 503, "")]
)
async def test_a_refusal_leaves_nothing_behind(content, status, detail):
    async with office() as world:
        world.is_down = status == 503

        response = await world.upload(content, "manual.pdf")

        assert (response.status_code, detail in response.json()["detail"]) == (status, True)
        assert (world.images.rows, world.blobs.objects) == ({}, {})


@pytest.mark.parametrize("padding", [0, 2_000_000])
async def test_the_header_may_follow_other_bytes(padding):
    async with office() as world:
        assert (await world.upload(b"\r\n" + PDF + bytes(padding), "manual.pdf")).json()["pages"] == 1000


@pytest.mark.parametrize("pdf", [False, True])
async def test_the_allowed_formats_name_pdf_where_it_is_taken(pdf):
    async with office(pdf=pdf) as world:
        world.origin.files["manual.pdf"] = other = b"8BPS" + bytes(100)

        responses = (
            await world.upload(other),
            await send(world, await ticket(world, pdf=pdf), other),
            await world.http.get(MANUAL),
        )

        assert [each.status_code for each in responses] == [415] * 3
        assert [each.json()["detail"].endswith(", PDF.") for each in responses] == [True, pdf, pdf]
        assert ["SVG" in each.json()["detail"] for each in responses] == [True, False, True]


async def test_a_direct_upload_can_be_completed_after_an_outage():
    async with office() as world:
        content = PDF + bytes(200_000)
        announced = {"size_bytes": len(content), "sha256": sha256(content).hexdigest()}
        begun = (await world.http.post("/api/v1/uploads", headers=ALICE, json=announced)).json()
        await world.http.put(begun["upload"]["url"], content=content)
        world.is_down = True
        assert (await world.http.post(begun["links"]["complete"], headers=ALICE)).status_code == 503

        world.is_down = False

        assert (await world.http.post(begun["links"]["complete"], headers=ALICE)).json()["pages"] == 1000


async def test_a_ticket_takes_no_pdf_by_default_and_stays_usable():
    async with office() as world:
        url = await ticket(world, svg=True)

        response = await send(world, url, PDF)

        assert (response.status_code, '"pdf": true' in response.json()["detail"], world.measured) == (415, True, [])
        assert (await send(world, url)).status_code == 202


async def test_measuring_uses_up_an_upload_even_if_the_file_is_refused():
    async with office() as world:
        url = await ticket(world, pdf=True, max_uploads=2)

        responses = await asyncio.gather(
            *(send(world, url, LOCKED, {"Idempotency-Key": str(each)}) for each in range(5))
        )

        assert sorted(each.status_code for each in responses) == [410, 410, 410, 415, 415]
        assert world.measured == [Lane("ticket holders of alice")] * 2


async def test_a_holder_can_repeat_an_upload_after_an_outage_and_after_its_202():
    async with office() as world:
        url = await ticket(world, pdf=True)
        key = {"Idempotency-Key": "a"}
        world.is_down = True
        assert (await send(world, url, PDF, key)).status_code == 503
        world.is_down = False

        first, again = [(await send(world, url, PDF, key)).json() for _ in range(2)]

        assert (first["pages"], again["id"], len(world.measured)) == (1000, first["id"], 1)
        assert slug(await send(world, url, PDF, {"Idempotency-Key": "b"})) == (410, "ticket-expired")


@pytest.mark.parametrize("is_signed", [False, True])
async def test_a_source_with_pdf_measures_in_its_visitors_account_and_sends_a_drawing(is_signed):
    async with office(pdf=True, public=not is_signed) as world:
        assert await shown(world, signed(MANUAL) if is_signed else MANUAL) != PDF.decode()
        assert await shown(world, signed(f"{MANUAL}?w=100")) == made(PDF, "resize:100")

        assert world.measured == [Lane("alice", is_linked=True, is_unsigned=not is_signed)]
        assert [each["pages"] for each in await images(world)] == [1000]


async def test_refused_files_use_up_a_sources_budget():
    async with office(pdf=True, new_per_minute=24) as world:
        world.ports.budgets["shop"] = WindowRateLimiter(24, 60)
        world.origin.files |= {f"{number}.pdf": SLOW for number in range(6)}
        report_cost(world, MEASURE_SECONDS)

        statuses = [(await world.http.get(f"/s/shop/{number}.pdf")).status_code for number in range(6)]

        assert (statuses[0], statuses[-1]) == (413, 429)


async def test_a_source_without_pdf_refuses_its_origins():
    async with office() as world:
        response = await world.http.get(signed(MANUAL))

        assert (response.status_code, "pdf: true" in response.json()["detail"]) == (415, True)
        assert (world.measured, await images(world)) == ([], [])


@pytest.mark.parametrize(("is_uploaded", "status"), [(True, 404), (False, 415)])
async def test_no_url_shows_a_pdf_once_pdf_is_off(is_uploaded, status):
    async with office(pdf=True, fallback="manual.pdf") as world:
        if is_uploaded:
            await world.upload(PDF, "manual.pdf", key="shop/manual.pdf", processing="none")
        address = "http://127.0.0.1:9/media/manual.pdf"
        pages = [f"{MANUAL}?w=100", f"/imgproxy/_/w:100/plain/{address}", f"/thumbor/unsafe/100x0/{address}"]
        for url in pages:
            await shown(world, url)
        (document,) = await images(world)
        marked = [signed(f"{CAT}?mark=manual.pdf"), signed(f"{CAT}?steps=watermark:{document['id']}")]
        for url in marked:
            await shown(world, url)
        assert (await world.http.get("/s/shop/gone.jpg")).headers["Content-Type"].startswith("image/")

        turn_pdf_off(world)

        assert [(await world.http.get(url)).status_code for url in pages] == [status] * 3
        assert [(await world.http.get(url)).status_code for url in marked] == [422] * 2
        assert (await world.http.get("/s/shop/gone.jpg")).headers["Content-Type"] == "application/problem+json"
