"""Why a URL's picture isn't what it seems to ask for."""

from tests.support.api.previews import ask
from tests.support.by_path.sources import CAT, shop, signed

NOT_REACHED = (
    "The width of 5000 pixels isn't reached, "
    "because unsigned URLs enlarge only for a fill, crop or scale, up to one megapixel."
)


async def test_remarks_explain_ignored_parameters_and_a_width_that_isnt_reached():
    async with shop() as world:
        for url, remarks in {
            f"{CAT}?w=32&ixlib=js": [],
            f"{CAT}?fit=cover&format=webp": ["Ignored `fit=cover`: use `crop`.", "Ignored `format`: use `fm`."],
            f"{CAT}?fit=hello&ar=1:1": ["Ignored `ar`: it needs `fit=crop`.", "Ignored `fit`: its value is unknown."],
            f"{CAT}?vib=20": ["Ignored `vib`: this service doesn't support it."],
            f"{CAT}?w=5000": [NOT_REACHED],
            f"{CAT}?w=5000&h=1000&fit=crop&auto=format": [NOT_REACHED],
            f"{CAT}?w=5000&fit=max": [],
            signed(f"{CAT}?w=500"): [],
        }.items():
            assert (await ask(world, url=url)).json()["remarks"] == remarks, url


async def test_a_listed_width_isnt_blamed_on_enlarging():
    async with shop(widths=[16]) as world:
        assert (await ask(world, url=f"{CAT}?w=32")).json()["remarks"] == []
