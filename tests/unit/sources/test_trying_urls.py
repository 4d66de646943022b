"""Trying URLs: `unsigned: [all]`, the demo user's access to a trial source, and what a response says about a URL."""

import pytest

from common.config.source_fields import TrialSource
from common.domain.accounts.demo_accounts import subject_of
from common.domain.accounts.principal import Principal
from tests.support.api.gateway import ALICE, BOB, slug
from tests.support.api.previews import ask
from tests.support.by_path.sources import CAT, OLD, made, shop, shown, signed

DEMO = {"Authorization": "Bearer demo-token"}
ORIGIN = "http://127.0.0.1:9/media/"
TRIAL = {"shop": TrialSource(origin=ORIGIN, public=True, unsigned=("all",))}


def log_demo_user_in(world):
    world.http.base_url = "http://localhost"
    world.tokens.principals["demo-token"] = Principal(subject=subject_of("user"), roles=frozenset({"user"}))


async def test_unsigned_all_allows_every_step_within_the_other_bounds():
    async with shop(unsigned=["all"]) as world:
        assert await shown(world, f"{CAT}?w=640&blur=20&flip=v") == made(OLD, "flip|blur:4|quality:80")
        for query in ("mark=cat.jpg", "steps=blur:2"):
            refused = await world.http.get(f"{CAT}?{query}")
            assert slug(refused) == (403, "invalid-link")
            assert "image-processor sign URL" in refused.json()["detail"]


async def test_a_private_source_says_how_to_sign():
    async with shop(public=False) as world:
        assert "image-processor sign URL" in (await world.http.get(CAT)).json()["detail"]


async def test_the_demo_user_sees_tries_and_purges_the_images_of_a_trial_source():
    async with shop({"mode": "embedded"}, TRIAL) as world:
        log_demo_user_in(world)
        image = f"/api/v1/images/{(await ask(world, DEMO, url=CAT)).json()['image_id']}"

        for who, status in (DEMO, 200), (BOB, 404):
            assert (await world.http.get(f"{image}/preview?processing=flip", headers=who)).status_code == status
            assert (await world.http.post("/api/v1/purges", headers=who, json={"url": CAT})).status_code == status
        listed = (await world.http.get("/api/v1/images?owner=source:shop", headers=DEMO)).json()["items"]
        assert [each["key"] for each in listed] == ["shop/cat.jpg"]
        assert (await world.http.get("/api/v1/images", headers=DEMO)).json()["items"] == []


async def test_the_demo_user_changes_and_deletes_them_as_the_page_offers():
    async with shop({"mode": "embedded"}, TRIAL) as world:
        log_demo_user_in(world)
        image = f"/api/v1/images/{(await ask(world, DEMO, url=CAT)).json()['image_id']}"

        for who, statuses in (BOB, (404, 404)), (DEMO, (200, 200)):
            changed = await world.http.patch(image, headers=who, json={"tags": ["cat"]})
            assert (changed.status_code, (await world.http.delete(image, headers=who)).status_code) == statuses


@pytest.mark.parametrize(("mode", "sources"), [("embedded", None), ("server", TRIAL), ("distributed", TRIAL)])
async def test_the_demo_user_has_no_access_to_other_sources_or_in_other_modes(mode, sources):
    async with shop({"mode": mode, "link_keys": "ab" * 32}, sources, owner=None) as world:
        log_demo_user_in(world)

        assert slug(await ask(world, DEMO, url=CAT)) == (404, "not-found")


async def test_those_who_may_see_a_source_learn_which_image_a_key_shows():
    async with shop({"mode": "embedded"}, TRIAL) as world:
        log_demo_user_in(world)

        found = await world.http.get("/api/v1/paths?key=shop/cat.jpg", headers=DEMO)

        image_id = (await ask(world, DEMO, url=CAT)).json()["image_id"]
        assert found.json() == {"items": [{"owner": "source:shop", "image_id": image_id}]}
        assert slug(await world.http.get("/api/v1/paths?key=shop/cat.jpg", headers=BOB)) == (404, "not-found")
        for key in ("shop/none.jpg", "shop/../shop/cat.jpg", "shop/"):
            missing = await world.http.get("/api/v1/paths", headers=DEMO, params={"key": key})
            assert missing.json() == {"items": [{"owner": "source:shop", "image_id": None}]}, key


@pytest.mark.parametrize("focus", [None, [0.1, 0.1], [0.5, 0.5]])
async def test_a_crop_is_read_and_written_with_what_it_asks_of_the_focus(focus):
    async with shop() as world:
        image_id = (await ask(world, url=CAT)).json()["image_id"]
        await world.http.patch(f"/api/v1/images/{image_id}", headers=ALICE, json={"focus": focus})
        for crop, position in {"": "focus", "&crop=center": "middle", "&crop=left": "left"}.items():
            query = f"?w=32&h=32&fit=crop{crop}"
            read = (await ask(world, url=CAT + query)).json()
            of_query = (await ask(world, url=query, image=image_id)).json()
            written = (await ask(world, image=image_id, processing=read["asked_processing"])).json()

            for each in read, of_query:
                assert each["asked_processing"].split("|")[0] == f"resize:32x32:fill:{position}"
            assert "focus" not in read["processing"]
            assert written["source_url"].endswith(CAT + query)


async def test_the_playground_learns_whether_production_needs_a_signature():
    async with shop({"mode": "embedded"}, TRIAL) as world:
        log_demo_user_in(world)
        for query, expected in {
            "w=32": False,
            "w=32&fit=cover": False,
            "blur=20": True,
            "txt=Hi": True,
            "sepia=80": False,
            "trim=auto": True,
        }.items():
            read = (await ask(world, DEMO, url=f"{CAT}?{query}")).json()
            written = (await ask(world, DEMO, image=read["image_id"], processing=read["processing"])).json()
            assert (read["needs_signature"], written["needs_signature"]) == (expected, expected), query
            assert "&s=" not in written["source_url"] or "steps=" in written["source_url"]
    async with shop(unsigned=["blur"]) as world:
        assert (await ask(world, url=f"{CAT}?blur=20")).json()["needs_signature"] is False
        assert (await ask(world, url=signed(f"{CAT}?flip=v"))).json()["needs_signature"] is True


@pytest.mark.parametrize(
    ("defaults", "processing", "query"),
    [
        ("mark=cat.jpg", "resize:32", None),
        ("steps=redact:9x9+1+1", "resize:32", None),
        ("steps=redact:9x9+1+1", "redact:2x2+20+20|resize:32", None),
        ("steps=redact:9x9+1+1", "redact:9x9+1+1|resize:32", "w=32"),
        ("steps=flip", "resize:32", "w=32&steps="),
    ],
)
async def test_the_playground_offers_no_url_that_turns_a_protection_off(defaults, processing, query):
    async with shop(defaults=defaults) as world:
        image_id = (await ask(world, url=CAT)).json()["image_id"]

        url = (await ask(world, image=image_id, processing=processing)).json()["source_url"]

        assert (url and url.partition("?")[2]) == query


@pytest.mark.parametrize(("steps", "is_the_file"), [("margin:1:2:3:4", False), ("resize:32", True)])
async def test_the_playground_offers_an_svg_file_only_for_steps_that_scale_it(steps, is_the_file):
    async with shop() as world:
        world.origin.files["a.svg"] = b'<svg xmlns="http://www.w3.org/2000/svg" width="64" height="48"/>'
        image_id = (await ask(world, url="/s/shop/a.svg")).json()["image_id"]

        url = (await ask(world, image=image_id, processing=f"{steps}|format:auto")).json()["source_url"]

        assert ("steps=" not in url) == is_the_file, url


async def test_a_response_names_ignored_parameters_from_a_fixed_list():
    async with shop(defaults="crop=faces") as world:
        for url, names in {
            f"{CAT}?w=32&vib=80&fit=cover": "fit, vib",
            f"{CAT}?w=32&format=webp&quality=50&auto=webp": "auto, format, quality",
            f"{CAT}?w=32&ar=1:1&crop=top&fp-x=0.2": "ar, crop, fp-x",
            f"{CAT}?w=32&ar=1:1&fit=crop&crop=focalpoint&fp-x=0.2&auto=format,compress": None,
            f"{CAT}?w=32&ixlib=js&utm_source=mail&video-hello=1&sepia=0&rotate=0&format=": None,
            f"{CAT}?hide-faces=0&colors=3": "colors",
            signed(f"{CAT}?rasterize-bypass=1&w=0.5"): "rasterize-bypass",
            signed(f"{CAT}?w=32&sepia=80"): None,
            f"/imgproxy/unsafe/w:32/ra:cubic/ct:x/plain/{ORIGIN}cat.jpg": "resizing_algorithm",
            f"/thumbor/unsafe/32x0/filters:equalize():hello()/{ORIGIN}cat.jpg": "equalize",
        }.items():
            response = await world.http.get(url)
            again = await world.http.get(url, headers={"If-None-Match": response.headers["ETag"]})

            assert (response.status_code, again.status_code) == (200, 304)
            assert [each.headers.get("Ignored-Parameters") for each in (response, again)] == [names, names], url
            assert (", ".join((await ask(world, url=url)).json()["ignored"]) or None) == names
