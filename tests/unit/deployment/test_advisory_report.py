"""What scripts/upstream makes of pip-audit's report.

The reports here are made up, and so is every id with the year 2099.
"""

import json
import runpy
import tomllib
from pathlib import Path

import pytest

SCRIPT = runpy.run_path(str(Path(__file__).parents[3] / "scripts/lib/advisories.py"))
SHIPPED = SCRIPT["shipped_packages"]()
KERNELS = SCRIPT["pillow_of_kernels"]()
(STOCK,) = (package for package in SHIPPED if package.name == "pillow" and package != KERNELS)
(ECDSA,) = (package for package in SHIPPED if package.name == "ecdsa")


def advisory(first, *aliases):
    return {"id": first, "aliases": list(aliases), "fix_versions": ["99.0"]}


JUDGED = advisory("CVE-2026-142585")


@pytest.fixture
def problems(tmp_path):
    def check(advisories, skipped=None):
        entries = [{**package._asdict(), "vulns": advisories.get(package, [])} for package in SHIPPED - {skipped}]
        if skipped:
            entries.append({"name": skipped.name, "skip_reason": "not found"})
        report = tmp_path / "report.json"
        report.write_text(json.dumps({"dependencies": entries, "fixes": []}))
        return SCRIPT["problems"](report)

    return check


def test_judged_advisories_pass_under_any_of_their_ids(problems):
    kernels = [JUDGED, advisory("GHSA-654x-cwwv-5j9c"), advisory("PYSEC-2099-1", "CVE-2026-40192")]

    assert problems({KERNELS: kernels, ECDSA: [advisory("PYSEC-2099-2", "CVE-2024-23342")]}) == []


def test_new_advisories_are_reported(problems):
    new = advisory("PYSEC-2099-1", "CVE-2099-1")

    of_ecdsa, of_kernels = sorted(problems({KERNELS: [JUDGED, new], ECDSA: [new]}))

    assert of_ecdsa.startswith(f"{ECDSA} has PYSEC-2099-1")
    assert of_kernels.startswith(f"{KERNELS} has PYSEC-2099-1, CVE-2099-1, fixed in 99.0.")


def test_a_judgement_of_the_kernels_does_not_cover_stock_pillow(problems):
    (problem,) = problems({KERNELS: [JUDGED], STOCK: [JUDGED]})

    assert problem.startswith(f"{STOCK} has CVE-2026-142585")


def test_a_skipped_package_is_reported(problems):
    (problem,) = problems({KERNELS: [JUDGED]}, skipped=ECDSA)

    assert problem.startswith(f"Didn't look up {ECDSA}")


def test_an_index_without_advisories_does_not_pass(problems):
    (problem,) = problems({})

    assert problem.startswith("Didn't look for advisories")


def test_a_missing_report_does_not_pass(tmp_path):
    (problem,) = SCRIPT["problems"](tmp_path / "report.json")

    assert problem.startswith("Didn't look for advisories")


def test_pip_audit_gets_the_shipped_packages_of_every_platform():
    names = [package["name"] for package in tomllib.loads(SCRIPT["pylock"]())["packages"]]

    assert names.count("pillow") == 2
    assert {"fastapi", "pillow-simd", "imagecodecs", "av", "rawpy", "kornia-rs", "colorama"} <= set(names)
    assert not {"pytest", "wagtail", "uv"} & set(names)
