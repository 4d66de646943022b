"""When keycloak/start.sh builds, with a stand-in for kc.sh.

tests/compose runs it with Keycloak.
"""

import os
import shutil
import subprocess

import pytest

from tests.support.deployment.docker_engine import ROOT

pytestmark = pytest.mark.slow

KC = """#!/bin/sh
cd "${0%/*}/../lib"
case "$*" in
    *build) echo building; echo $(ls lib) $KC_FEATURES > quarkus/build; [ -z "$FAILS" ] ;;
    *) echo "$@" $(cat quarkus/build) ;;
esac
"""


def test_a_new_container_builds_only_for_another_image_or_option(tmp_path):
    home = tmp_path / "keycloak"
    script = (
        (ROOT / "keycloak/start.sh")
        .read_text()
        .replace("=/opt/", f"={tmp_path}/")
        .replace("=/var/tmp/", f"={tmp_path}/")
    )

    def new_container(version, **variables):
        shutil.rmtree(home, ignore_errors=True)
        for name, text in {"bin/kc.sh": KC, f"lib/lib/{version}": "", "lib/quarkus/build": "unbuilt"}.items():
            (home / name).parent.mkdir(parents=True)
            (home / name).write_text(text)
            (home / name).chmod(0o700)
            os.utime(home / name, (0, 0))
        environment = {"PATH": os.environ["PATH"]} | variables
        return subprocess.run(
            ["bash", "-c", script, "-", "start"], env=environment, capture_output=True, text=True
        ).stdout.split()

    assert new_container("26", FAILS="1") == ["building"]
    assert new_container("26") == ["building", "start", "26"]
    assert new_container("26", KC_HOSTNAME="https://localhost") == ["start", "26"]
    assert new_container("27") == ["building", "start", "27"]
    assert new_container("27", KC_FEATURES="scripts") == ["building", "start", "27", "scripts"]
    assert new_container("27", KC_FEATURES="scripts") == ["start", "27", "scripts"]
