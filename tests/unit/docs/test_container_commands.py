"""The manual's containers run on Docker and on Podman, also where SELinux enforces."""

import re

import yaml

from tests.support.deployment.manifests import ROOT

PAGES = [page for place in ("*.md", "*/*.md", "*/*/*.md") for page in sorted(ROOT.glob(place))]
TEXTS = [page.read_text().replace("\\\n", "") for page in PAGES if page.name != "CHANGELOG.md"]
LINES = [line for text in TEXTS for line in text.splitlines()]
HOST_PATH = r"[\"']?[/.~$]"


def test_a_servers_log_is_limited_on_both_engines():
    """Podman refuses the driver `local`, and json-file has no limit by default."""
    commands = [line for line in LINES if line.startswith("docker run -d")]

    assert commands
    for command in commands:
        assert "--log-driver json-file" in command
        assert "--log-opt max-size=" in command


def test_commands_mount_host_files_without_relabelling_them():
    commands = [line for line in LINES if re.search(rf"[ `]-v {HOST_PATH}", line) and "docker compose" not in line]

    assert commands
    for command in commands:
        assert "--security-opt label=disable" in command
        assert not re.search(r"[:,][zZ]\b", command)


def test_compose_examples_mount_host_files_without_relabelling_them():
    examples = [block for text in TEXTS for block in re.findall(r"```yaml\n(services:.*?)```", text, re.DOTALL)]
    examples += [path.read_text() for path in ROOT.glob("examples/*/compose.yml")]
    services = [
        service
        for example in examples
        if "volumes:" in example
        for service in yaml.safe_load(example)["services"].values()
    ]
    mounts = [
        (service, mount) for service in services for mount in service.get("volumes", []) if re.match(HOST_PATH, mount)
    ]

    assert mounts
    for service, mount in mounts:
        assert {"label:disable", "label=disable"} & set(service.get("security_opt", [])), mount
        assert not re.search(r"[:,][zZ]\b", mount)
