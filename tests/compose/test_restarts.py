"""What goes on after a part of the production stack is restarted."""

import pytest

pytestmark = pytest.mark.timeout(900)


def test_the_first_login_after_a_restart_of_postgresql_works(stack):
    stack.as_user()

    stack.compose("restart", "--no-deps", "postgres")
    stack.up("--no-deps", "postgres")

    assert stack.as_user()["Authorization"]


def test_scaling_by_the_env_file_replaces_no_container_and_fails_no_request(stack):
    settings = stack.env_file.read_text()
    before = set(stack.compose("ps", "-q").split())

    with stack.without_outage():
        stack.env_file.write_text(settings + "WORKERS=4\nGATEWAYS=2\n")
        stack.up()
        more = set(stack.compose("ps", "-q").split())
        stack.env_file.write_text(settings)
        stack.up()

    assert (before - more, len(more - before)) == (set(), 2)
    assert set(stack.compose("ps", "-q").split()) == before
