"""The service on a machine whose locale knows only ASCII."""

from contextlib import closing

import pytest

from tests.support.running.stack import Stack

pytestmark = pytest.mark.slow


def test_standalone_starts_and_shows_its_page(tmp_path):
    with closing(Stack(tmp_path, {"LC_ALL": "C", "PYTHONUTF8": "0", "PYTHONCOERCECLOCALE": "0"}, None)) as stack:
        stack.start()
        page = stack.http.get("/")

    assert page.status_code == 200
    assert not page.text.isascii()
