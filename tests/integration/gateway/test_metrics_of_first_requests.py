"""The rules see a gateway's first requests, which needs their series at zero."""

import json
import re
import subprocess
import sys

import pytest
import yaml
from prometheus_client.parser import text_string_to_metric_families

from tests.support.deployment.observability import FOLDER, ROOT, rules, run_promtool

# In a process of its own, because other tests have created series in this one.
TWO_FAILED_UPLOADS = """
import asyncio, json, pathlib, sys
from unittest.mock import patch
from common.errors import Unavailable
from tests.support.api.gateway import ALICE, PICTURE, running

async def main():
    async with running() as world:
        scrapes = [(await world.http.get("/metrics")).text]
        with patch.object(world.ports.blobs, "put", side_effect=Unavailable("object store", "down")):
            for _ in range(2):
                response = await world.http.post("/api/v1/images", headers=ALICE, files={"image": PICTURE})
                assert response.status_code == 503, response.text
                scrapes.append((await world.http.get("/metrics")).text)
        routes = [(method, each.path) for each in world.app.routes for method in getattr(each, "methods", None) or ()]
        pathlib.Path(sys.argv[1]).write_text(json.dumps({"scrapes": scrapes, "routes": routes}))

asyncio.run(main())
"""
REQUESTS = "image_processor_http_requests_total"
SELECTOR = re.compile(r'(image_processor_http_\w+)\{method="(\w+)",route=~"([^"]+)"(?:,status=~?"([^"]+)")?')


@pytest.fixture(scope="module")
def gateway(tmp_path_factory):
    file = tmp_path_factory.mktemp("gateway") / "exported.json"
    subprocess.run([sys.executable, "-c", TWO_FAILED_UPLOADS, file], cwd=ROOT, timeout=60, check=True)
    return json.loads(file.read_text())


def samples(scrape, name):
    return [each for family in text_string_to_metric_families(scrape) for each in family.samples if each.name == name]


def request_counts(scrape):
    return {
        ",".join(f'{name}="{value}"' for name, value in each.labels.items()): each.value
        for each in samples(scrape, REQUESTS)
    }


@pytest.mark.slow
def test_the_first_two_failed_uploads_fire_the_alert(gateway, tmp_path):
    before, first, second = map(request_counts, gateway["scrapes"])
    minutes = [before] * 5 + [first] * 4 + [second] * 5
    series = [
        {"series": f"{REQUESTS}{{{labels}}}", "values": " ".join(str(each.get(labels, "_")) for each in minutes)}
        for labels in second
    ]
    check = {
        "expr": 'count(ALERTS{alertname="UploadsFail",alertstate="firing"})',
        "eval_time": "13m",
        "exp_samples": [{"labels": "{}", "value": 1}],
    }
    case = {"interval": "1m", "input_series": series, "promql_expr_test": [check]}
    file = tmp_path / "first.test.yml"
    file.write_text(yaml.safe_dump({"rule_files": [str(FOLDER / "rules" / "service.yml")], "tests": [case]}))

    code, said = run_promtool("test", "rules", file)

    assert code == 0, said


def test_each_route_that_a_rule_selects_starts_at_zero(gateway):
    selectors = {each for rule in rules() for each in SELECTOR.findall(rule.expression)}
    assert selectors
    for name, method, route, status in selectors:
        selected = {path for verb, path in gateway["routes"] if verb == method and re.fullmatch(route, path)}
        at_zero = {
            each.labels["route"]
            for each in samples(gateway["scrapes"][0], name)
            if each.labels["method"] == method and re.fullmatch(status or ".*", each.labels.get("status", ""))
        }
        assert selected, route
        assert selected <= at_zero, (name, status)
