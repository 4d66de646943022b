"""Runs compose/secrets.sh, which makes the production stack's passwords, in a folder of a test's own."""

import os
import re
import subprocess
from pathlib import Path

ROOT = Path(__file__).parents[3]
SCRIPT = (ROOT / "compose" / "secrets.sh").read_text()
REALM = ROOT / "keycloak" / "ImageProcessor-realm.json"


def run_secrets(
    folder: Path, command: str, checkout: Path = ROOT, **variables: str
) -> subprocess.CompletedProcess[str]:
    """Runs the script with `folder` in place of its container's root, for volumes and for `tls/`."""
    for volume in re.findall(r"/for/([a-z-]+)", SCRIPT):
        (folder / "for" / volume).mkdir(parents=True, exist_ok=True)
    (folder / "secrets").mkdir(exist_ok=True)
    places = {name: folder / name for name in ("for", "secrets", "tls")} | {"realm.json": REALM}
    places |= {"keycloak.sh": checkout / "keycloak/start.sh", "rabbitmq.conf": checkout / "compose/rabbitmq.conf"}
    places |= {name: checkout / name for name in ("accounts", "nginx", "observability")}
    script = re.sub(rf"(?<![\w/])/({'|'.join(places)})\b", lambda found: str(places[found[1]]), SCRIPT)
    environment = {"PATH": os.environ["PATH"]} | variables
    shell = ["sh", "-s", *command.split()]
    return subprocess.run(shell, input=script, env=environment, capture_output=True, text=True, timeout=30)


def make_secrets(folder: Path, checkout: Path = ROOT) -> dict[str, str]:
    """Runs `make`.

    Returns the passwords; `folder/for/SERVICE` holds the files that each service gets.
    """
    ended = run_secrets(folder, "make", checkout)
    assert (ended.returncode, ended.stderr) == (0, "")
    return {path.name: path.read_text() for path in (folder / "secrets").iterdir()}
