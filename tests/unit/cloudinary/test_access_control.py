"""`access_control` sets a picture's window, or is refused."""

import json

import pytest

from tests.support.api.fake_cloud import API, BLUE, LOGIN, A, cloud, refusal, signed
from tests.support.api.fake_cloud import same_second as same_second

START = "2090-01-31T17:00:00Z"
END = "2091-01-31T17:00:00Z"


def rules(**edges):
    return [{"access_type": "anonymous", **edges}]


def anonymous(**edges):
    return json.dumps(rules(**edges))


@pytest.mark.slow
async def test_an_upload_sets_the_window_and_responses_show_it():
    async with cloud() as shop:
        result = await shop.upload(public_id="a", access_control=anonymous(start="2090-01-31 19:00 +0200", end=END))

        (image,) = await shop.images()
        assert (image["public_from"], image["public_until"]) == (START, END)
        described = (await shop.http.get(f"{API}/resources/image/upload/a", auth=LOGIN)).json()
        assert result["access_control"] == described["access_control"] == rules(start=START, end=END)
        assert (await shop.http.get(A)).status_code == 404


async def test_an_upload_is_public_in_spite_of_private_uploads():
    async with cloud(settings={"private_uploads": True}) as shop:
        await shop.upload(public_id="a")

        assert await shop.colour(A) == "red"


async def test_explicit_and_update_replace_the_whole_window():
    async with cloud() as shop:
        await shop.upload(public_id="a", access_control=anonymous(end=END))
        assert await shop.colour(A) == "red"

        embargoed = await shop.call("explicit", public_id="a", type="upload", access_control=anonymous(start=START))
        assert embargoed.json()["access_control"] == rules(start=START)
        assert (await shop.http.get(A)).status_code == 404

        lifted = await shop.http.post(f"{API}/resources/image/upload/a", data={"access_control": "[]"}, auth=LOGIN)
        assert "access_control" not in lifted.raise_for_status().json()
        assert await shop.colour(A) == "red"


@pytest.mark.usefixtures("same_second")
async def test_an_overwrite_keeps_the_window_unless_it_states_one():
    async with cloud() as shop:
        await shop.upload(public_id="a", access_control=anonymous(start=START))
        assert (await shop.upload(BLUE, public_id="a"))["access_control"] == rules(start=START)

        assert (await shop.upload(public_id="a", access_control=anonymous(end=END)))["access_control"] == rules(end=END)
        assert await shop.colour(A) == "red"


@pytest.mark.usefixtures("same_second")
async def test_an_overwrite_that_starts_after_the_earlier_window_needs_its_own_end():
    async with cloud() as shop:
        await shop.upload(public_id="a", access_control=anonymous(end="2020-01-01T00:00:00Z"))
        without_end = await shop.post(signed({"public_id": "a", "access_control": anonymous(start=START)}), BLUE)
        assert "must be after public_from" in refusal(without_end)[1]

        result = await shop.upload(BLUE, public_id="a", access_control=anonymous(start=START, end=END))
        assert result["access_control"] == rules(start=START, end=END)


@pytest.mark.parametrize(
    ("fields", "says"),
    [
        ({"access_control": json.dumps([{"access_type": "token"}, *rules(end=END)])}, "access_type token"),
        ({"access_control": json.dumps(rules(start=START) + rules(end=END))}, "only one rule"),
        ({"access_control": anonymous(start="2090-01-31T17:00:00")}, "access_control.start: must be a time with its"),
        ({"access_control": anonymous(start=END, end=START)}, "access_control.end: must be after"),
        ({"access_control": anonymous(until=END)}, "must be JSON such as"),
        ({"access_control": "[{"}, "must be JSON such as"),
    ],
)
async def test_rules_that_are_no_window_are_refused(fields, says):
    async with cloud() as shop:
        status, message = refusal(await shop.post(signed(fields)))
        assert status == 400
        assert says in message
        assert await shop.images() == []


async def test_no_call_drops_a_window():
    window = {"access_control": anonymous(start=START)}
    async with cloud() as shop:
        await shop.upload(public_id="a")
        rename = signed({"from_public_id": "a", "to_public_id": "b"})
        responses = {
            "Only a signed upload": await shop.post({"upload_preset": "visitors"} | window),
            "overwrite is false": await shop.post(signed({"public_id": "a", "overwrite": "false"} | window)),
            "Send access_control": await shop.post(signed({}) | {"public_from": START}),
            "Send it with an upload": await shop.http.post(f"{API}/image/rename", data=rename | window),
            "tags: isn't supported": await shop.call("explicit", public_id="a", tags="x", **window),
            "overwrite: isn't supported": await shop.call("explicit", public_id="a", overwrite="false", **window),
            "Missing required parameter - access_control": await shop.call("explicit", public_id="a"),
        }
        for says, response in responses.items():
            assert says in refusal(response)[1]
        assert [(image["key"], image["public_from"]) for image in await shop.images()] == [("shop/a", None)]


async def test_changing_a_window_needs_the_secret_and_a_picture():
    window = {"access_control": "[]"}
    async with cloud() as shop:
        await shop.upload(public_id="a", access_control=anonymous(start=START))

        uncovered = await shop.http.post(f"{API}/image/explicit", data=signed({"public_id": "a"}) | window)
        assert refusal(uncovered)[0] == 401
        assert refusal(await shop.http.post(f"{API}/resources/image/upload/a", data=window))[0] == 401
        assert refusal(await shop.call("explicit", public_id="b", **window))[0] == 404
