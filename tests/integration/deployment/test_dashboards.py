"""The dashboards' queries are valid, go to the provisioned data source, and count each gauge once."""

import re
from pathlib import Path
from typing import Any

import pytest
import yaml

from tests.support.deployment.observability import FOLDER, dashboards, expressions, filled_in, panels, run_promtool

PROVISIONING = FOLDER / "grafana" / "provisioning"
DASHBOARDS = dashboards()


@pytest.fixture(params=DASHBOARDS)
def dashboard(request: pytest.FixtureRequest) -> dict[str, Any]:
    return DASHBOARDS[str(request.param)]


def data_sources(value: Any) -> list[dict[str, str]]:
    """All that are named anywhere below."""
    if isinstance(value, list):
        return [found for each in value for found in data_sources(each)]
    if isinstance(value, dict):
        own = [value["datasource"]] if "datasource" in value else []
        return own + [found for each in value.values() for found in data_sources(each)]
    return []


def test_every_question_goes_to_the_provisioned_data_source(dashboard: dict[str, Any]) -> None:
    provisioned = yaml.safe_load((PROVISIONING / "datasources" / "prometheus.yml").read_text(encoding="utf-8"))[
        "datasources"
    ]
    known = [{"type": source["type"], "uid": source["uid"]} for source in provisioned]

    assert all(source in known for source in data_sources(dashboard))
    for panel in panels(dashboard):
        assert panel["targets"]
        assert all("datasource" in asked for asked in [panel, *panel["targets"]])


def test_gauges_that_every_worker_reports_are_never_summed(dashboard: dict[str, Any]) -> None:
    gauges = (
        "backlog|oldest_seconds|dispatch_lag_seconds|queue_depth|"
        "rows_without_object|webhook_undelivered_seconds|workers_wanted"
    )
    for place, text in expressions(dashboard).items():
        for around in re.findall(rf"(\w+)(?: by \([^)]*\))? ?\(image_processor_(?:{gauges})", text):
            assert around == "max", place
        assert len(re.findall(rf"image_processor_(?:{gauges})", text)) == len(
            re.findall(rf"max(?: by \([^)]*\))? ?\(image_processor_(?:{gauges})", text)
        ), place


@pytest.mark.slow
def test_prometheus_understands_every_question(tmp_path: Path) -> None:
    questions = [text for dashboard in DASHBOARDS.values() for text in expressions(dashboard).values()]
    rules = [{"record": f"question:{number}", "expr": filled_in(text)} for number, text in enumerate(questions)]
    file = tmp_path / "questions.yml"
    file.write_text(yaml.safe_dump({"groups": [{"name": "questions", "rules": rules}]}), encoding="utf-8")

    code, said = run_promtool("check", "rules", file)

    assert code == 0, said
    assert f"{len(questions)} rules found" in said
    assert "$" not in "".join(rule["expr"] for rule in rules)
