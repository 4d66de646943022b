"""The clients and the page can't import the formats' records, so their own lists are compared with them."""

import re
from pathlib import Path

import pytest

from common.formats import EXTENSIONS
from image_processor_client.django.recognition import has_picture_extension

STATIC = Path(__file__).parents[3] / "gateway/static"


@pytest.mark.parametrize("extension", EXTENSIONS)
def test_the_page_and_the_django_storage_know_every_extension(extension):
    [in_titles] = re.findall(r"\\\.\((jpe\?g\|[^)]+)\)", (STATIC / "snippets.js").read_text())

    assert re.fullmatch(in_titles, extension)
    assert has_picture_extension(f"a.{extension}") or EXTENSIONS[extension].traits.is_opt_in
