"""What goes on after a part of the production stack is restarted."""

import pytest

pytestmark = pytest.mark.timeout(900)


def test_the_first_login_after_a_restart_of_postgresql_works(stack):
    stack.as_user()

    stack.compose("restart", "--no-deps", "postgres")
    stack.up("--no-deps", "postgres")

    assert stack.as_user()["Authorization"]
