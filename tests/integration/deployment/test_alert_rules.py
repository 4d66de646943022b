"""Each alert fires when it should and is silent when it should be, and says what to do."""

import re
from typing import Any

import pytest
import yaml
from typer.main import get_command

from cli.main import app
from common.config.settings import Settings
from tests.support.deployment.observability import FOLDER, alerts, rules, run_promtool

TESTS = sorted((FOLDER / "tests").glob("*.test.yml"))
FIRING = re.compile(r'ALERTS\{alertname="(\w+)",alertstate="firing"\}')
SEVERITIES = {"critical", "warning", "info"}


def cases() -> dict[str, set[bool]]:
    """For each alert whether there are cases in which it fires, and in which it does not."""
    found: dict[str, set[bool]] = {}
    for path in TESTS:
        for test in yaml.load(path.read_text(encoding="utf-8"), yaml.CSafeLoader)["tests"]:
            for check in test["promql_expr_test"]:
                if alert := FIRING.fullmatch(check["expr"]):
                    found.setdefault(alert[1], set()).add(bool(check["exp_samples"]))
    return found


@pytest.mark.slow
def test_prometheus_takes_the_configuration_and_the_rules() -> None:
    code, said = run_promtool("check", "config", "observability/prometheus.yml")

    assert code == 0, said
    assert f"{len(list((FOLDER / 'rules').glob('*.yml')))} rule files found" in said


@pytest.mark.slow
def test_each_alert_fires_and_is_silent_as_its_cases_say() -> None:
    code, said = run_promtool("test", "rules", *TESTS)

    assert code == 0, said


def test_each_alert_has_both_cases() -> None:
    assert cases() == {name: {True, False} for name in alerts()}


def command_exists(program: Any, line: str) -> bool:
    """With these options, and perhaps an id or an error code."""
    command: Any = get_command(program)
    words = [word for word in line.split() if not word[0].isdigit()]
    while words and words[0] in getattr(command, "commands", {}):
        command = command.commands[words.pop(0)]
    options = {name for parameter in command.params for name in parameter.opts}
    given = [word for word in words if word.startswith("--")]
    others = [word for word in words if word not in given]
    return (
        not hasattr(command, "commands")
        and set(given) <= options
        and others in ([], ["ID"], ["NAME", "STEPS"], ["attempts-exhausted"])
    )


def test_each_alert_says_what_to_do() -> None:
    settings = {field.upper() for field in Settings.model_fields} | {"WORKER_MEMORY"}
    for name, rule in alerts().items():
        alert: dict[str, Any] = rule.content
        assert alert["labels"]["severity"] in SEVERITIES, name
        assert set(alert["annotations"]) == {"summary", "description", "runbook"}, name
        assert 10 < len(alert["annotations"]["summary"]) < 120, name
        assert len(alert["annotations"]["description"]) > 40, name
        assert set(re.findall(r"\b[A-Z]+(?:_[A-Z]+)+\b", alert["annotations"]["description"])) <= settings, name
        for command in re.findall(r"`image-processor ([^`]*)`", alert["annotations"]["description"]):
            assert command_exists(app, command), (name, command)


def test_no_name_is_there_twice() -> None:
    names = [(rule.name, str(rule.content.get("labels"))) for rule in rules()]

    assert len(names) == len(set(names))
