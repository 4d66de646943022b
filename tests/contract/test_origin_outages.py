"""A response about this service's credentials or clock, or a firewall's challenge, says nothing about the file."""

import pytest

from common.errors import ImageNotFound, OriginFailed, OriginRefused
from common.ports.origin import PartRequest
from tests.support.by_path.origin_places import at_server, origin_at
from tests.support.servers.sockets import ScriptedHttp, Server, http_response


def s3_error(status, code):
    body = f'<?xml version="1.0" encoding="UTF-8"?>\n<Error><Code>{code}</Code><Message>No.</Message></Error>'
    return http_response(f"{status} -\r\nConnection: close", body.encode())


def challenge(status, header, body=b""):
    return http_response(f"{status} -\r\n{header}\r\nConnection: close", body, "text/html")


OUTAGES = {
    "ExpiredToken": s3_error(400, "ExpiredToken"),
    "InvalidToken": s3_error(400, "InvalidToken"),
    "RequestTimeTooSkewed": s3_error(403, "RequestTimeTooSkewed"),
    "InvalidAccessKeyId": s3_error(403, "InvalidAccessKeyId"),
    "SignatureDoesNotMatch": s3_error(403, "SignatureDoesNotMatch"),
    "x-amzn-waf-action: challenge": challenge(202, "x-amzn-waf-action: challenge"),
    "x-amzn-waf-action: captcha": challenge(405, "x-amzn-waf-action: captcha"),
    "cf-mitigated: challenge": challenge(403, "Cf-Mitigated: challenge", b"<!DOCTYPE html>Just a moment"),
}


async def failure(kind, response, *, is_part=False, target=""):
    """Returns the error of an origin that responds so, and whose source counts every refusal as a missing file."""
    async with Server(ScriptedHttp(response, response, response)) as server:
        source = {"origin": f"http://{server.address}/"} if kind == "web" else at_server("s3", server.address)
        async with origin_at(source | {"missing": ["403", "html", "redirect"]}) as origin:
            request = PartRequest("a.jpg", target, None, 1024, lambda _: True)
            with pytest.raises((OriginFailed, ImageNotFound)) as error:
                async with origin.open_part(request) if is_part else origin.open("a.jpg", target=target):
                    pass
    return error.value


@pytest.mark.parametrize("is_part", [False, True], ids=["picture", "unchanged file"])
@pytest.mark.parametrize("kind", ["web", "s3"])
@pytest.mark.parametrize("cause", OUTAGES)
async def test_it_is_an_outage_whatever_missing_says(cause, kind, is_part):
    error = await failure(kind, OUTAGES[cause], is_part=is_part)

    assert type(error) is OriginFailed
    assert cause in error.reason


async def test_a_web_origin_that_denies_access_to_an_object_refuses_it():
    assert isinstance(await failure("web", s3_error(403, "AccessDenied")), ImageNotFound)


async def test_an_expired_token_in_the_visitors_own_address_is_a_refusal():
    error = await failure("web", OUTAGES["ExpiredToken"], target="a.jpg?X-Amz-Security-Token=old")

    assert isinstance(error, OriginRefused)
