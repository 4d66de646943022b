"""How sources and the settings of imgproxy and thumbor may be written, and what a wrong one says."""

import json
import random
from pathlib import Path

import pytest
from jose import jwt

from common.adapters.dev_issuer import DevIssuer
from common.config.origin_access import own_prefixes, store_of
from common.config.settings import load
from common.config.source_fields import SourceFields
from common.errors import WrongConfiguration
from common.formats import Format
from gateway.dialects import Original
from gateway.dialects.imgproxy import parse
from gateway.url_settings import build_url_parser, served_sources
from tests.support.settings import (
    empty_folder,  # noqa: F401 - a fixture
    refusal,
    source,
    warned,  # noqa: F401 - a fixture
)

WEB = "https://example.com/media/"


@pytest.mark.parametrize(
    ("file", "text"),
    [
        (".env", f"SOURCES=shop={WEB},old=s3://old"),
        (".env", "SOURCES='" + json.dumps({"shop": {"origin": WEB}, "old": "s3://old"}) + "'"),
        ("config.yaml", f"sources:\n  shop:\n    Origin: {WEB}\n    max-age:\n  old: s3://old"),
        ("secret", json.dumps({"shop": WEB, "old": "s3://old"}, indent=2)),
    ],
)
def test_sources_come_from_every_place(file, text, monkeypatch):
    Path(file).write_text(text)
    if file == "secret":
        monkeypatch.setenv("SOURCES_FILE", file)

    shop, old = served_sources(load()).values()

    assert (shop.origin, old.origin) == (WEB, "s3://old/")
    assert (shop.public, shop.owner, shop.key_prefix, shop.max_age_seconds) == (False, "source:shop", "shop/", 3600)


@pytest.mark.parametrize(
    ("field", "spellings", "meant"),
    [
        ("origin", [WEB, "HTTPS://Example.COM/media", f' "{WEB}" ', "https://user:p%40ss@example.com/media//"], WEB),
        (
            "origin",
            ["https://example.com/my media", "https://example.com/my%20media/"],
            "https://example.com/my%20media/",
        ),
        ("origin", ["localhost:8000"], "http://localhost:8000/"),
        ("origin", ["S3://old/a b"], "s3://old/a b/"),
        ("origin", ["/srv/my photos", "file:///srv/my%20photos/", "/srv/x/../my photos/"], "/srv/my photos/"),
        ("public", ["yes", "ON", True, 1], True),
        ("host", ["IMG.example.com", "https://img.example.com/", "img.example.com.:8443"], "img.example.com"),
        ("host", ["bücher.example"], "xn--bcher-kva.example"),
        ("fallback", ["a/100%.png", "/a/100%.png", "./a/100%.png"], "a/100%.png"),
        ("widths", ["640, 320", "[320,640]", ["640", "320", "640"]], (320, 640)),
        ("widths", [320, "320"], (320,)),
        ("new_per_minute", ["1_000", "1e3"], 1000),
        ("key_prefix", ["a", "a/"], "a/"),
        ("key_prefix", ["a-"], "a-"),
        ("key_prefix", [""], ""),
        ("owner", [4711, "4711"], "4711"),
    ],
)
def test_equivalent_forms_of_a_field(field, spellings, meant):
    assert [getattr(source(**{field: text}), field) for text in spellings] == [meant] * len(spellings)


def test_times_and_folders_follow_the_rules_of_other_settings():
    assert source(max_age="1h30m").max_age_seconds == 5400
    assert source(origin="./photos").origin == source(origin="photos").origin == f"{Path.cwd()}/photos/"
    assert source(origin="~/photos").origin == f"{Path.home()}/photos/"


@pytest.mark.parametrize(
    ("fields", "said"),
    [
        ({"orign": WEB}, "there is no such field as 'orign'; did you mean origin?"),
        ({"https://a:hunter2@b": ""}, "there is no such field; the fields are origin, public"),
        ({"origin": "ftp://a:hunter2@b/"}, "origin: must be https://"),
        ({"origin": "www.example.com/media"}, "origin: must be https://"),
        ({"origin": "a:hunter2@example.com"}, "origin: must be https://"),
        ({"origin": "https://a:hunter2/x@b/"}, "origin: has a malformed host or port"),
        ({"origin": "https://a:12/hunter2@b/"}, "origin: has a malformed host or port"),
        ({"origin": "https://b/?token=hunter2"}, "origin: must be the address of a folder"),
        ({"origin": "s3://a:hunter2@bucket/"}, "origin: must be s3://BUCKET/"),
        ({"origin": "s3://raw-images/2026"}, "origin: this service keeps its own files there"),
        (
            {"origin": "https://img.example.com", "host": "img.example.com"},
            "origin: img.example.com is a host of this service",
        ),
        ({"origin": WEB, "region": "eu-west-1"}, "region: is only for an origin that begins with s3://"),
        ({"origin": "s3://old", "secret_key": "hunter2"}, "access_key and secret_key: set both"),
        ({"origin": "s3://old", "endpoint": "https://a:hunter2@b"}, "endpoint: must be HOST:PORT"),
        ({"max_age": "soon"}, "max_age: must be a number or a time"),
        ({"public": "maybe"}, "public: "),
        ({"widths": "320,0"}, "widths: "),
        ({"fallback": "../a.png"}, "fallback: must be the path of a picture"),
        ({"host": "example.com/img"}, "host: must be the name of a host"),
        ({"host": "LOCALHOST"}, "host: localhost already serves the API"),
        ({"owner": "*"}, "owner: must be an account's id"),
        ({"imgix_token": ["hunter2"]}, "imgix_token: "),
    ],
)
def test_a_wrong_field_is_named_with_its_source(fields, said):
    assert f"SOURCES: shop: {said}" in refusal(sources={"shop": fields})


@pytest.mark.parametrize(
    ("values", "said"),
    [
        ({"sources": '{"shop": "https://a:hunter2@b"'}, "SOURCES: must be NAME=ORIGIN"),
        ({"sources": "https://a:hunter2@b/?c=d"}, "SOURCES: a name may have"),
        ({"sources": {"my shop": WEB}}, "unlike 'my shop'"),
        ({"sources": {"origin": WEB, "public": "true"}}, "SOURCES: put these fields under the source's name"),
        (
            {"sources": {"a": {"host": "x.test"}, "b": {"host": "X.test"}}},
            "b: host: x.test already serves the source a",
        ),
        (
            {"sources": {"a": {"host": "x.test"}}, "thumbor_host": "x.test"},
            "a: host: x.test already serves thumbor's URLs",
        ),
        (
            {"imgproxy_host": "x.test", "public_url": "https://X.test:8443"},
            "IMGPROXY_HOST: x.test already serves the API",
        ),
        (
            {
                "sources": {
                    "a": {"origin": WEB, "owner": "o", "key_prefix": ""},
                    "b": {"origin": "s3://old", "owner": "o"},
                }
            },
            "b: key_prefix: overlaps with that of a",
        ),
        ({"sources": "a=data", "mode": "embedded"}, "a: origin: this service keeps its own files there"),
        (
            {"sources": "a=data/blobs/raw-images", "storage_type": "local"},
            "a: origin: this service keeps its own files there",
        ),
        ({"imgproxy_key": "hunter2", "imgproxy_salt": "0a"}, "IMGPROXY_KEY: must be hex"),
        (
            {"imgproxy_key": "0a,0b", "imgproxy_salt": "0a"},
            "IMGPROXY_SALT: give one for each of IMGPROXY_KEY: 2, not 1",
        ),
        ({"imgproxy_presets": "thumb=rs:wrong"}, "IMGPROXY_PRESETS: "),
    ],
)
def test_wrong_settings_are_named(values, said):
    assert said in refusal(**values)


@pytest.mark.slow
def test_any_text_in_a_field_is_a_value_or_one_line_of_error():
    dice = random.Random(3)
    lines = set()
    parts = [*"19.,-[]{}\"'=:/~@%?\n\0é ", "\ud800", "http://", "s3://", "file://", "..", "inf"]
    for name in [*SourceFields.model_fields, *["origin"] * 40]:
        try:
            source(**{name: "".join(dice.choices(parts, k=dice.randrange(1, 6)))})
        except WrongConfiguration as error:
            lines.add((str(error).count("\n"), "SOURCES: shop: " in str(error)))

    assert lines == {(0, True)}


def test_secrets_of_a_source_do_not_show_when_printed():
    settings = load(sources={"shop": {"origin": "https://me:hunter2%2F@example.com", "imgix_token": "hunter2"}})

    assert "hunter2" not in repr(settings) + repr(served_sources(settings))
    assert settings.sources["shop"].login == ("me", "hunter2/")


@pytest.mark.parametrize(("owner", "user"), [("user", "user"), ("admin", "admin-user")])
def test_only_the_standalone_mode_takes_a_users_name_as_owner(owner, user, tmp_path):
    token = DevIssuer("http://localhost", "realm", "client", tmp_path / "key").issue(user)["access_token"]
    sources = {"shop": {"owner": owner}}

    assert (
        served_sources(load(mode="embedded", sources=sources))["shop"].owner == jwt.get_unverified_claims(token)["sub"]
    )
    assert served_sources(load(sources=sources))["shop"].owner == owner


@pytest.mark.parametrize(
    ("fields", "endpoint", "region", "key", "hidden"),
    [
        ({}, "minio:9000", "here", "ours", True),
        ({"endpoint": "alias:9000"}, "alias:9000", "us-east-1", "ours", True),
        (
            {"endpoint": "other:9000", "access_key": "a", "secret_key": "b", "region": "r"},
            "other:9000",
            "r",
            "a",
            False,
        ),
        ({"endpoint": "s3.eu-west-1.amazonaws.com"}, "https://s3.eu-west-1.amazonaws.com", "eu-west-1", None, False),
    ],
)
def test_a_bucket_is_in_the_object_store_unless_its_source_says_otherwise(fields, endpoint, region, key, hidden):
    own = {
        "minio_endpoint": "minio:9000",
        "minio_region": "here",
        "minio_access_key": "ours",
        "s3_bucket_name": "pictures",
    }
    settings = load(storage_type="local", sources={"shop": {"origin": "s3://pictures", **fields}}, **own)

    store = store_of(settings.sources["shop"], settings)

    assert (store.minio_endpoint, store.s3_region) == (endpoint, region)
    assert (store.minio_access_key.get_secret_value() if store.uses_minio_keys else None) == key
    assert own_prefixes(settings.sources["shop"], settings) == (["raw-images/", "processed-images/"] if hidden else [])


def test_the_variables_of_imgproxy_and_thumbor_are_read_as_they_write_them(warned):  # noqa: F811 - a fixture
    Path(".env").write_text(
        "IMGPROXY_KEY=6b6579,0A\nIMGPROXY_SALT=73616c74,0b\nIMGPROXY_SIGNATURE_SIZE=8\nIMGPROXY_AUTO_AVIF=T\nIMGPROXY_QUALITY=70\n"
        "IMGPROXY_PRESETS=thumb = rs:fill:20:20/q:50, sharp=sh:0.7\nIMGPROXY_BASE_URL=s3://old/\nIMGPROXY_PORT=tcp://imgproxy:80\n"
        "IMGPROXY_ENABLE_WEBP_DETECTION=true\nTHUMBOR_SECURITY_KEY=kéy\nTHUMBOR_AUTO_WEBP=True\n"
    )
    Path("config.yaml").write_text("imgproxy_ttl: 60\nimgproxy_workers: 2\n")

    imgproxy = build_url_parser(load()).imgproxy
    thumbor = build_url_parser(load()).thumbor

    assert (imgproxy.keys, imgproxy.signature_size) == (((b"key", b"salt"), (b"\x0a", b"\x0b")), 8)
    assert (imgproxy.presets, imgproxy.base_url) == (("thumb=rs:fill:20:20/q:50", "sharp=sh:0.7"), "s3://old/")
    assert (imgproxy.auto_webp, imgproxy.auto_avif, imgproxy.quality) == (False, True, 70)
    assert (thumbor.key, thumbor.auto_webp) == ("kéy".encode(), True)
    assert [line.split()[0] for line in warned] == ["IMGPROXY_ENABLE_WEBP_DETECTION", "IMGPROXY_WORKERS"]
    assert imgproxy.ttl_seconds == 60
    assert warned[0].endswith("Did you mean IMGPROXY_AUTO_WEBP?")


@pytest.mark.parametrize(("presets", "options", "frames"), [("", "", 5), ("", "/maf:1", 1), ("default=maf:1", "", 1)])
# a fixture
def test_imgproxys_max_animation_frames_applies_before_presets_and_options(
    presets,
    options,
    frames,
    monkeypatch,
    warned,  # noqa: F811
):
    monkeypatch.setenv("IMGPROXY_MAX_ANIMATION_FRAMES", "300")
    monkeypatch.setenv("IMGPROXY_PRESETS", presets)

    made = parse(f"{options}/plain/a.gif", build_url_parser(load()).imgproxy).processing(
        Original(Format.GIF, (30, 20), frames=5)
    )

    assert (made.output_frames(Format.GIF, 5), warned) == (frames, [])


# imgproxy 4's settings that change a picture, or decide which one is sent. docs.imgproxy.net/configuration/options
# lists them.
CHANGE_PICTURES = """
ALWAYS_RASTERIZE_SVG ARGUMENTS_SEPARATOR AUTO_ROTATE AVIF_SPEED AVIF_SUBSAMPLE BASE64_URL_INCLUDES_FILENAME \
COLOR_PROFILES_DIR
AUTOQUALITY_ALLOWED_ERROR AUTOQUALITY_FORMAT_MAX AUTOQUALITY_FORMAT_MIN AUTOQUALITY_MAX AUTOQUALITY_MAX_RESOLUTION
AUTOQUALITY_METHOD AUTOQUALITY_MIN AUTOQUALITY_TARGET BEST_FORMAT_ALLOW_SKIPS BEST_FORMAT_BY_DEFAULT
BEST_FORMAT_COMPLEXITY_THRESHOLD BEST_FORMAT_MAX_RESOLUTION DISABLE_SHRINK_ON_LOAD ENABLE_AVIF_DETECTION \
ENABLE_CLIENT_HINTS
ENABLE_RAW_FORMATS ENABLE_VIDEO_THUMBNAILS ENABLE_WEBP_DETECTION ENFORCE_AVIF ENFORCE_JXL ENFORCE_THUMBNAIL \
FALLBACK_IMAGE_DATA
FALLBACK_IMAGE_HTTP_CODE FALLBACK_IMAGE_PATH FALLBACK_IMAGE_URL FORMAT_QUALITY JPEG_NO_SUBSAMPLE JPEG_OPTIMIZE_SCANS
JPEG_OVERSHOOT_DERINGING JPEG_PROGRESSIVE JPEG_QUANT_TABLE JPEG_TRELLIS_QUANT JXL_EFFORT KEEP_COPYRIGHT
MAX_ANIMATION_FRAME_RESOLUTION MAX_RESULT_DIMENSION MAX_SRC_FILE_SIZE MAX_SRC_RESOLUTION OBJECT_DETECTION_NET \
PDF_NO_BACKGROUND
PNG_INTERLACED PNG_QUANTIZATION_COLORS PNG_QUANTIZE PREFERRED_FORMATS PRESERVE_HDR PRESETS_PATH PRESETS_SEPARATOR
RETURN_ATTACHMENT SANITIZE_SVG SKIP_PROCESSING_FORMATS SMART_CROP_ADVANCED SMART_CROP_ADVANCED_MODE \
SMART_CROP_FACE_DETECTION
SOURCE_URL_QUERY_SEPARATOR STRIP_COLOR_PROFILE STRIP_METADATA STRIP_METADATA_DPI UNSHARP_MASKING_DIVIDER \
UNSHARP_MASKING_MODE
UNSHARP_MASKING_WEIGHT URL_REPLACEMENTS USE_LINEAR_COLORSPACE WATERMARK_DATA WATERMARK_PREPROCESS_URL WEBP_COMPRESSION
WEBP_EFFORT WEBP_PRESET WEBP_SMART_SUBSAMPLE
"""


# a fixture
def test_each_setting_of_imgproxy_that_would_change_pictures_gets_a_warning(monkeypatch, warned):  # noqa: F811
    names = {f"IMGPROXY_{name}" for name in CHANGE_PICTURES.split()}
    for name in names:
        monkeypatch.setenv(name, "1")

    load()

    lines = {line.split()[0]: line for line in warned}
    assert lines.keys() == names
    assert "IMGPROXY_PRESETS=default=ar:0" in lines["IMGPROXY_AUTO_ROTATE"]
    # These are spelt correctly, so a similar setting would be the wrong advice.
    assert {name for name, line in lines.items() if "Did you mean" in line} == {
        "IMGPROXY_ENABLE_AVIF_DETECTION",
        "IMGPROXY_ENABLE_WEBP_DETECTION",
    }


@pytest.mark.parametrize(
    ("values", "mebibytes"),
    [({}, 50), ({"max_upload_bytes": "2MB"}, 50), ({"max_upload_bytes": "80MB"}, 50), ({"max_file_bytes": "3MB"}, 3)],
)
def test_the_limit_of_files_is_independent_of_that_of_forms(values, mebibytes):
    assert load(**values).max_file_bytes == mebibytes << 20


def test_a_malformed_encryption_key_stops_the_start():
    with pytest.raises(WrongConfiguration, match=r"IMGPROXY_SOURCE_URL_ENCRYPTION_KEY.*16, 24 or 32 bytes") as raised:
        load(imgproxy_source_url_encryption_key="abc123")

    assert "abc123" not in str(raised.value)


def test_an_empty_name_does_not_hide_a_misspelt_unsigned_step(monkeypatch):
    monkeypatch.setenv("SOURCES", json.dumps({"shop": {"origin": WEB, "unsigned": ["", "blurr"]}}))

    with pytest.raises(WrongConfiguration, match=r"unsigned: .*'blurr'"):
        load()
