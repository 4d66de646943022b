"""`check-urls` judges URLs of one shape once, and reports what it would for each."""

import random

import pytest

from cli.moving.check_urls.access_log import LogEntry
from cli.moving.check_urls.command import UrlReport
from cli.moving.check_urls.shapes import Shapes
from cli.moving.check_urls.verdicts import Judge
from common.config.settings import Settings
from common.domain.base64url import to_base64url
from gateway.url_settings import build_url_parser

SOURCES = {
    "open": {"origin": "https://a.example/", "public": True, "aliases": [""]},
    "closed": {"origin": "https://a.example/2024/"},
    "b2": {"origin": "https://b.example/p1/", "public": True},
}
FORMS = [
    "/insecure/rs:fill:300:200/plain/https://{host}/{file}@webp",
    "/insecure/thumb2/plain/{file}",
    "/{signature}/rs:fill:300:200/{encoded}.webp",
    "/unsafe/300x200/smart/{host}/{file}",
    "/unsafe/{file}",
    "/demo/image/upload/w_100/v{number}/{file}",
    "/demo/image/upload/{file}",
    "/{file}?w=100",
    "/s/{file}?w=100",
]


def entry(form, file, host="a.example", number=1):
    encoded = to_base64url(f"https://{host}/{file}".encode())
    url = form.format(host=host, file=file, number=number, encoded=encoded, signature=f"aB{number:041}")
    path, _, query = url.partition("?")
    return LogEntry("", path, query)


def report_of(entries, settings):
    report = UrlReport()
    report.read(entries, settings, build_url_parser(settings), None)
    return report


@pytest.mark.parametrize("form", [FORMS[0], FORMS[2], FORMS[3], FORMS[5], FORMS[7]])
def test_urls_of_one_shape_are_judged_once(form, monkeypatch):
    judged = []
    verdict = Judge.verdict
    monkeypatch.setattr(Judge, "verdict", lambda *arguments: judged.append(arguments) or verdict(*arguments))
    entries = [entry(form, f"p/{number}/cat-{number}.jpg", number=number) for number in range(50)]

    assert (report_of(entries, Settings(_env_file=None)).served_by_dialect.total(), len(judged)) == (50, 1)


@pytest.mark.slow
@pytest.mark.parametrize("sources", [{}, SOURCES])
def test_shapes_change_no_report(sources, monkeypatch):
    chance = random.Random(1)
    folders = ["2024", "2025", "p1", "P1", "b2", "open", "v2", "9x9", "9999999x1", "w_0", "e_tint", "a1" * 130, ".."]
    names = ["a.jpg", "7.svg", "b.pdf", "c.zip", ".png", "x/"]
    entries = [
        entry(
            chance.choice(FORMS),
            "/".join([*chance.choices(folders, k=chance.randrange(3)), chance.choice(names)]),
            chance.choice(["a.example", "b.example", "host1"]),
            number,
        )
        for number in range(700)
    ]
    settings = Settings(_env_file=None, sources=sources)
    by_shape = report_of(entries, settings)
    monkeypatch.setattr(Shapes, "of", lambda _, url, request: (url, request))

    assert by_shape == report_of(entries, settings)
