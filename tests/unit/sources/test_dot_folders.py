"""A folder's dot files get 404 unless the source names their folder, and `check-urls` says the same."""

import pytest

from cli.moving.check_urls.access_log import LogEntry
from cli.moving.check_urls.recognise import recognised
from cli.moving.check_urls.verdicts import Judge
from common.config.source_fields import read_source
from tests.support.by_path.origin_places import origin_at, write
from tests.support.by_path.sources import OLD, shop, signed, status

ALIAS = "https://shop.example.com/media/"
CLOUD = {"cloudinary_url": "cloudinary://123:0123456789abcdef0123@demo", "public": True, "owner": "alice"}
MAGENTO = ".renditions/wysiwyg/banner"
HIDDEN = (".git/a", ".a", "@Recycle/a", ".Trash-1000/a", ".renditions/.a", ".renditions/#recycle/a", "A.aplibrary/a")


def urls_of(stem):
    stem = stem.replace("#", "%23")
    return [
        f"/s/shop/{stem}.jpg?w=20",
        f"/s/shop/{stem}.pdf",
        signed(f"/s/shop/cat.jpg?mark={stem.replace('%', '%25')}.jpg"),
        f"/thumbor/unsafe/20x0/{ALIAS}{stem.replace('%', '%25')}.jpg",
        f"/imgproxy/insecure/w:20/plain/{ALIAS}{stem.replace('%', '%25').replace('@', '%40')}.jpg",
        f"/cloudinary/demo/image/fetch/w_20/{ALIAS}{stem.replace('%', '%25')}.jpg",
    ]


def obstacles_of(world, url):
    path, _, query = url.partition("?")
    request = LogEntry("", path, query)
    parser = world.app.state.gateway.url_parser
    return Judge(world.settings, parser).verdict(recognised(request, parser, None), request).obstacles


@pytest.mark.parametrize(
    ("stem", "fields", "is_shown"),
    [
        (MAGENTO, {"dot_folders": [".renditions"]}, True),
        (MAGENTO, {}, False),
        ("wysiwyg/banner", {}, True),
        (f"media/{MAGENTO}", {"dot_folders": ".thumbs, .renditions/"}, True),
        *((stem, {"dot_folders": [".renditions"]}, False) for stem in HIDDEN),
    ],
)
async def test_the_service_and_check_urls_agree_in_every_dialect(tmp_path, stem, fields, is_shown):
    for name in "cat.jpg", f"{stem}.jpg", f"{stem}.pdf":
        write(tmp_path / name, OLD)
    source = {"origin": str(tmp_path), "aliases": [ALIAS], "files": ["pdf"], **fields}

    async with shop(beside={"cloud": CLOUD}, **source) as world, origin_at(source) as origin:
        world.ports.origins["shop"] = origin
        for url in urls_of(stem):
            assert (await status(world, url) == 200) == is_shown, url
            assert (not obstacles_of(world, url)) == is_shown, url


async def test_check_urls_names_the_setting_only_if_it_helps():
    async with shop(origin="/photos/", aliases=[ALIAS], files=["pdf"], beside={"cloud": CLOUD}) as world:
        for url in urls_of(MAGENTO):
            [obstacle] = obstacles_of(world, url)
            assert "add .renditions to the source's `dot_folders`" in obstacle
        for stem in ".Trash-1000/a", ".git/a", ".renditions/.a", "@Recycle/a":
            [obstacle] = obstacles_of(world, f"/s/shop/{stem}.jpg")
            assert "dot_folders" not in obstacle


@pytest.mark.parametrize(
    "name", [".Trash-1000", ".Trashes", ".recycle", ".snapshot", ".zfs", "@Recycle", "a", "..", ".", ".a/b", ".*"]
)
def test_only_a_dot_folder_that_is_no_recycle_bin_can_be_named(name):
    with pytest.raises(ValueError, match=r"^dot_folders: .*\.renditions"):
        read_source({"origin": "/photos", "dot_folders": [name]})
