"""Cloudinary's own SDKs: Python's, Node's, and version 1 of Node's."""

import base64
from pathlib import Path

import pytest

from tests.support.cloudinary.clients import Refused
from tests.support.cloudinary.servers import ACCOUNT, BLUE, RED, VAULT, get, plain, shown

# The first test that needs Node also waits for `npm install`.
pytestmark = [pytest.mark.slow, pytest.mark.xdist_group("cloudinary")]

MP4 = b"\0\0\0\x18ftypmp42\0\0\0\0mp42isom" + bytes(2000)


def upload(sdk, file, **options):
    return sdk("uploader.upload", file, **options)


def refusal(call, *arguments, **options):
    with pytest.raises(Refused) as caught:
        call(*arguments, **options)
    return caught.value.status, str(caught.value)


def test_a_path_a_stream_a_data_uri_and_an_address(sdk, server, red, site):
    data_uri = f"data:image/png;base64,{base64.b64encode(plain(RED)).decode()}"

    results = [upload(sdk, red), sdk.upload_stream(red), upload(sdk, data_uri), upload(sdk, f"{site}/red.png")]

    assert len({result["public_id"] for result in results}) == 4
    expected = {
        "width": 120,
        "height": 80,
        "format": "png",
        "bytes": len(plain(RED)),
        "resource_type": "image",
        "type": "upload",
    }
    for result in results:
        assert {name: result[name] for name in expected} == expected
        assert (
            result["secure_url"]
            == f"{server.url}/cloudinary/demo/image/upload/v{result['version']}/{result['public_id']}.png"
        )
        assert shown(server, result["secure_url"]) == ("PNG", (120, 80), RED)


def test_names(sdk, server, red, folder):
    named = upload(sdk, red, folder=folder, public_id="Tür 1/größe")
    exact = upload(sdk, red, folder=folder, use_filename=True, unique_filename=False)
    unique = upload(sdk, red, folder=folder, use_filename=True)

    assert (named["public_id"], exact["public_id"]) == (f"{folder}/Tür 1/größe", f"{folder}/red")
    assert unique["public_id"].startswith(f"{folder}/red_")
    assert unique["original_filename"] == "red"
    for url in (named["secure_url"], sdk.url(named["public_id"])):
        assert shown(server, url) == ("PNG", (120, 80), RED)
    assert sdk("api.resource", named["public_id"])["secure_url"] == named["secure_url"]


def test_overwriting(sdk, server, red, blue, folder):
    upload(sdk, red, public_id=folder)

    assert upload(sdk, blue, public_id=folder, overwrite=False)["existing"] is True
    assert shown(server, sdk.url(folder))[2] == RED

    assert upload(sdk, blue, public_id=folder)["overwritten"] is True
    assert shown(server, sdk.url(folder))[2] == BLUE


def test_tags_and_context_with_special_characters(sdk, red, folder):
    """The SDKs escape `|` and `=` in a context.

    Version 1 signs `&` as it is, and the others as `%26`.
    """
    context = {"caption": "Tom & Jerry | 1+1=2", "Alt": "Käse 猫"}

    result = upload(sdk, red, tags=[f"R&D {folder}", "grün", "a=b|c"], context=context)

    (listed,) = sdk("api.resources_by_tag", f"R&D {folder}", tags=True, context=True)["resources"]
    for each in (result, sdk("api.resource", result["public_id"]), listed):
        # The service keeps every tag in lower case.
        assert (sorted(each["tags"]), each["context"]) == (["a=b|c", "grün", f"r&d {folder}"], {"custom": context})


def test_transformation_format_and_eager(sdk, server, red):
    eager = [{"width": 20, "height": 20, "crop": "fill"}, {"width": 30, "crop": "scale", "format": "webp"}]

    result = upload(sdk, red, transformation=[{"width": 60, "crop": "limit"}, {"angle": 90}], format="jpg", eager=eager)

    assert (result["width"], result["height"], result["format"]) == (40, 60, "jpg")
    assert shown(server, result["secure_url"]) == ("JPEG", (40, 60), RED)
    assert [shown(server, each["secure_url"]) for each in result["eager"]] == [
        ("JPEG", (20, 20), RED),
        ("WEBP", (30, 45), RED),
    ]


def test_sha256(sdk, server, red):
    result = upload(sdk, red, signature_algorithm="sha256")

    assert (len(result["signature"]), shown(server, result["secure_url"])[2]) == (64, RED)


def test_the_sdk_verifies_the_signature_of_a_response(python_sdk, red, folder):
    for algorithm in ("sha1", "sha256"):
        result = upload(python_sdk, red, public_id=f"{folder}/{algorithm}", signature_algorithm=algorithm)

        signed = result["public_id"], result["version"], result["signature"]
        assert python_sdk("utils.verify_api_response_signature", *signed, algorithm)


def test_nodes_sdk_verifies_the_signature_of_a_response(node, red):
    result = node("sdk", "cloudinary", "uploader.upload", [red])

    signed = result["public_id"], result["version"], result["signature"]
    assert node("sdk", "cloudinary", "utils.verify_api_response_signature", signed) is True


def test_an_unsigned_upload(sdk, server, red):
    result = sdk("uploader.unsigned_upload", red, "visitors")

    assert result["public_id"].startswith("visitors/")
    assert shown(server, result["secure_url"])[2] == RED
    status, message = refusal(sdk, "uploader.unsigned_upload", red, "nobody")
    assert (status, "preset" in message) == (400, True)


def test_upload_large_needs_one_chunk(sdk, server, red):
    assert shown(server, sdk("uploader.upload_large", red, resource_type="image")["secure_url"])[2] == RED

    status, message = refusal(sdk, "uploader.upload_large", red, resource_type="image", chunk_size=100)
    assert (status, "chunk_size" in message) == (400, True)
    # Without a resource_type, this function uploads a raw file.
    status, message = refusal(sdk, "uploader.upload_large", red)
    assert (status, "raw" in message) == (400, True)


def test_rename_and_destroy(sdk, server, red, folder):
    old = upload(sdk, red, public_id=f"{folder}/old")

    new = sdk("uploader.rename", f"{folder}/old", f"{folder}/new")

    assert (new["public_id"], shown(server, new["secure_url"])[2]) == (f"{folder}/new", RED)
    assert get(server, old["secure_url"]).status_code == 404
    assert refusal(sdk, "uploader.rename", f"{folder}/old", f"{folder}/other")[0] == 404

    assert [sdk("uploader.destroy", f"{folder}/new", invalidate=True)["result"] for _ in range(2)] == [
        "ok",
        "not found",
    ]
    assert get(server, new["secure_url"]).status_code == 404
    assert refusal(sdk, "api.resource", f"{folder}/new")[0] == 404


def test_listing_and_deleting_many(sdk, red, folder):
    def page(**options):
        result = sdk("api.resources", type="upload", prefix=f"{folder}/", max_results=2, **options)
        return [each["public_id"] for each in result["resources"]], result.get("next_cursor")

    a, b, c = [upload(sdk, red, public_id=f"{folder}/{name}")["public_id"] for name in "abc"]
    upload(sdk, red, public_id=f"{folder}-outside")
    assert sdk("api.ping")["status"] == "ok"

    first, cursor = page()
    second, end = page(next_cursor=cursor)
    assert (len(first), sorted(first + second), end) == (2, [a, b, c], None)

    deleted = sdk("api.delete_resources", [a, c, f"{folder}/d"])["deleted"]
    assert deleted == {a: "deleted", c: "deleted", f"{folder}/d": "not_found"}
    assert page() == ([b], None)


def test_a_wrong_secret(sdk, red, tmp_path):
    """With a large file, the SDK is still sending when the service knows.

    It must get the error, and no broken connection.
    """
    (tmp_path / "large.png").write_bytes(Path(red).read_bytes() + bytes(5_000_000))

    for file in (red, str(tmp_path / "large.png")):
        status, message = refusal(upload, sdk, file, api_secret="wrong")
        assert (status, message[:17]) == (401, "Invalid Signature")
        assert ACCOUNT["api_secret"] not in message
    assert refusal(sdk, "api.ping", api_secret="wrong")[0] == 401


def test_refusals_say_what_is_not_supported(sdk, red, tmp_path):
    (tmp_path / "clip.mp4").write_bytes(MP4)
    clip = str(tmp_path / "clip.mp4")

    for word, file, options in (
        ("private", red, {"type": "private"}),
        ("video", clip, {"resource_type": "video"}),
        ("video", clip, {"resource_type": "auto"}),
    ):
        status, message = refusal(upload, sdk, file, **options)
        assert (status, word in message.lower()) == (400, True), message


def test_urls_that_the_sdk_builds(sdk, server, red, folder):
    result = upload(sdk, red, public_id=f"{folder}/cat")
    chain = [{"width": 60, "height": 40, "crop": "crop", "x": 10, "y": 10}, {"width": 30, "crop": "scale"}]

    for options, expected in (
        ({"version": result["version"], "format": "jpg"}, ("JPEG", (120, 80))),
        ({"width": 50, "height": 50, "crop": "fill", "gravity": "auto", "quality": "auto"}, ("PNG", (50, 50))),
        ({"transformation": chain, "fetch_format": "webp", "secure": False}, ("WEBP", (30, 20))),
        ({"width": 60, "crop": "fit", "sign_url": True}, ("PNG", (60, 40))),
    ):
        assert shown(server, sdk.url(result["public_id"], **options)) == (*expected, RED)


def test_a_source_that_is_not_public_needs_signed_urls(sdk, server, red, folder):
    result = upload(sdk, red, public_id=f"{folder}/größe 1", **VAULT)

    def url(**options):
        return sdk.url(result["public_id"], **{"width": 60, "crop": "scale", "format": "png"} | VAULT | options)

    assert shown(server, result["secure_url"]) == ("PNG", (120, 80), RED)
    for signed in (url(sign_url=True), url(sign_url=True, long_url_signature=True, version=result["version"])):
        assert shown(server, signed) == ("PNG", (60, 40), RED)
    for refused in (
        url(),
        url(sign_url=True, api_secret=ACCOUNT["api_secret"]),
        url(sign_url=True).replace("w_60", "w_61"),
    ):
        assert get(server, refused).status_code in (401, 403)
