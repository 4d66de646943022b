"""A running gateway learns a name from a real token."""

import pytest

from tests.support.files.pictures import photo_jpeg
from tests.support.polling import wait_until
from tests.support.running.commands import run_command


@pytest.mark.slow
@pytest.mark.parametrize("stack", ["services"], indirect=True)
def test_an_admin_sees_the_name_of_an_uploader(stack, tmp_path):
    user = stack.as_user("other")
    admin = stack.as_user("admin-user")
    owner = stack.final(user, stack.upload(user, photo_jpeg(64, 48)).json()["id"])["owner"]

    wait_until(lambda: stack.http.get("/api/v1/names", params={"id": owner}, headers=admin).json()["items"], "the name")

    assert (
        f"{owner} (other)"
        in run_command("accounts", "list", "--url", stack.url, "--user", "admin-user", cwd=tmp_path).stdout
    )
