import sys

from common.runtime.distribution import installed_version


def test_the_version_is_found_under_any_name_and_not_taken_from_a_namesake(tmp_path, monkeypatch):
    for name, version, command in (("image_processor", "0.3", "theirs:main"), ("renamed", "7.1", "cli:start")):
        record = tmp_path / name / f"{name}-{version}.dist-info"
        record.mkdir(parents=True)
        (record / "METADATA").write_text(f"Name: {name}\nVersion: {version}\n")
        (record / "entry_points.txt").write_text(f"[console_scripts]\nimage-processor = {command}\n")
    monkeypatch.setattr(sys, "path", [str(tmp_path / "image_processor"), str(tmp_path / "renamed"), *sys.path])

    assert installed_version.__wrapped__() == "7.1"
