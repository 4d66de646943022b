"""What the Django storage says needs a signature, held against a source that allows all it can."""

from urllib.parse import urlsplit

import pytest

from common.config.settings import Settings
from common.domain.steps.unsigned import FURTHER_STEPS
from common.errors import SignatureNeeded
from gateway.url_settings import build_url_parser
from image_processor_client import SourceUrls
from image_processor_client.django.unsigned import needing_signature


def request(parameters):
    sources = {"photos": {"owner": "user", "public": True, "unsigned": FURTHER_STEPS}}
    url = urlsplit(SourceUrls("http://localhost/s/photos").url("a.jpg", **parameters))
    return build_url_parser(Settings(_env_file=None, sources=sources)).parse(url.path, url.query)


@pytest.mark.parametrize(
    "parameters",
    [
        {"mark": "a.png"},
        {"M": 0},
        {"mark64": "YS5wbmc"},
        {"steps": " Text : a"},
        {"steps": "greyscale"},
        {"steps": "format:auto"},
    ],
)
def test_reported_parameters_are_refused(parameters):
    assert needing_signature(parameters)
    with pytest.raises(SignatureNeeded):
        request(parameters)


@pytest.mark.parametrize(
    "parameters", [{"blur": 9, "txt": "a"}, {"mark": "", "mark_scale": 9}, {"steps": None}, {"steps": ""}]
)
def test_parameters_that_a_source_may_allow_are_not_reported(parameters):
    assert needing_signature(parameters) is None
    assert not request(parameters).is_signed


def test_a_plugins_step_and_a_signed_url_are_not_reported():
    assert needing_signature({"steps": 'swirl:"a|flip"|format:auto'}) is None
    assert needing_signature({"steps": "flip", "s": "signed-elsewhere"}) is None
