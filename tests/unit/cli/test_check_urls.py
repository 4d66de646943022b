import gzip
import io
import json
import random
import sys
import tracemalloc

import pytest

from cli.moving.check_urls import command
from cli.moving.check_urls.access_log import LONGEST_LINE, LogEntry, requests_in
from cli.moving.check_urls.recognise import recognised
from common.config.settings import Settings
from gateway.url_settings import build_url_parser
from tests.support.running.commands import run_command

# The vectors of the three services. Their keys are in KEYS.
IMGPROXY = "/yNZ_4mMWV9m-ZTsZehnTUuRQCfFL93D5m_ZURuhVRRA/rs:fit:100/aHR0cDovLzEyNy4wLjAuMTo0MTIwMC93aWRlLmpwZw"
THUMBOR = "/IKtORdWsPQey4ZBj6FOhXqO6LpU=/100x100/smart/filters:quality(70)/127.0.0.1:41200/wide.jpg"
IMGIX = "/users/1.png?w=400&h=300&s=c7b86f666a832434dd38577e38cf86d1"
KEYS = {"IMGPROXY_KEY": "6b6579", "IMGPROXY_SALT": "73616c74", "THUMBOR_SECURITY_KEY": "key"}
SOURCES = {"SOURCES": json.dumps({"shop": {"origin": "http://127.0.0.1:41200/", "imgix_token": "FOO123bar"}})}
CAT = LogEntry("", "/a%20b.jpg", "w=1")
HOSTED = CAT._replace(host="img.example.com")
CLOUDFRONT = "2026-01-02\t03:04:05\tFRA6\t9\t192.0.2.1\tGET\timg.example.com\t/a%2520b.jpg\t200\t-\tcurl\tw=1"


def read(content):
    return list(requests_in(io.BufferedReader(io.BytesIO(content))))


@pytest.fixture
def check(tmp_path):
    def run(lines, *options, settings=None):
        (tmp_path / "log").write_text("\n".join(lines), encoding="utf-8")
        return run_command("check-urls", "log", *options, environment=settings, cwd=tmp_path)

    return run


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        ("/a%20b.jpg?w=1", CAT),
        ('  "https://me:secret@IMG.example.com:443/a%20b.jpg?w=1#top",', HOSTED),
        (
            (
                '192.0.2.1 - - [02/Jan/2026:03:04:05 +0000] "GET '
                '/a\\x20b.jpg?w=1 HTTP/1.1" 200 9 "http://a/b.png" "GET /c"'
            ),
            CAT,
        ),
        (
            '192.0.2.1 - - [02/Jan/2026:03:04:05 +0000] "GET /a%20b.jpg?w=1 HTTP/2.0" 404 9',
            CAT._replace(has_failed=True),
        ),
        ('192.0.2.1 - - [02/Jan/2026:03:04:05 +0000] "POST /a.jpg HTTP/1.1" 200 9', None),
        ("2026-01-02 03:04:05 tornado.access:INFO 200 GET /a%20b.jpg?w=1 (192.0.2.1) 3.1ms", CAT),
        ('{"request": "GET /a%20b.jpg?w=1 HTTP/1.1", "status": 502}', CAT._replace(has_failed=True)),
        ('{"uri": "/a%20b.jpg", "args": "w=1", "host": "img.example.com", "status": "200"}', HOSTED),
        ('{"request": {"method": "GET", "host": "img.example.com", "uri": "/a%20b.jpg?w=1"}}', HOSTED),
        (json.dumps({"log": '{"path": "/a%20b.jpg?w=1"}\n'}), CAT),
        ('{"method": "PUT", "path": "/a.jpg"}', None),
        pytest.param('{"a":' * 10_000, None, id="deep"),
        (CLOUDFRONT, HOSTED),
        ("#Version: 1.0\n#Fields: cs-uri-query cs-uri-stem\n\nw=1 /a%20b.jpg", CAT),
        ("worker started", None),
    ],
)
def test_line_of_a_log(text, expected):
    assert read(text.encode()) == [expected]


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig"])
def test_encodings_and_gzip(encoding):
    content = f"/a%20b.jpg?w=1\r\n/{'a' * 3 * LONGEST_LINE}.jpg\r\n/a%20b.jpg?w=1".encode(encoding)

    assert read(content) == read(gzip.compress(content)) == [CAT, None, CAT]


@pytest.mark.parametrize(
    ("target", "dialect"),
    [
        (IMGPROXY, "imgproxy"),
        ("/unsafe/rs:fit:9/plain/a.jpg", "imgproxy"),
        ("/unsafe/trim:10/plain/http://a/b.jpg", "imgproxy"),
        ("/media/_/aHR0cDovL2EvYi5qcGc", "imgproxy"),
        (THUMBOR, "thumbor"),
        (THUMBOR.replace("=", "%3D"), "thumbor"),
        ("/thumbor/unsafe/trim:top-left/9x9/a", "thumbor"),
        ("/unsafe/http://a/b.jpg", "thumbor"),
        (IMGIX, "imgix"),
        ("/photo-123?auto=format", "imgix"),
        (f"/{'a-slug-' * 6}a/plain/cat.JPG", "imgix"),
        ("https://res.cloudinary.com/demo/folder/sample", "cloudinary"),
        ("https://demo-res.cloudinary.com/image/upload/sample", "cloudinary"),
        ("/demo/image/upload/w_9/sample.jpg", "cloudinary"),
        ("/demo/image/upload/sample.jpg?w=9", "imgix"),
        ("/unsafe/res.cloudinary.com/demo/image/upload/sample.jpg", "thumbor"),
        ("/cloudinary/v1_1/demo/ping", None),
        ("/search?q=cat.jpg", None),
        ("/_next/image?url=%2Fa.jpg&w=64", None),
        ("/favicon.ico", None),
        ("/logo.svg", "imgix"),
        ("/", None),
    ],
)
def test_dialect_is_recognised(target, dialect):
    url = recognised(read(target.encode())[0], build_url_parser(Settings(_env_file=None)), None)

    assert (url and url.dialect) == dialect


def test_descriptions_can_be_served(check):
    address = "http://127.0.0.1:41200/wide.jpg"
    urls = [
        f"/info/unsafe/d:1/exif:1/plain/{address}",
        f"/imgproxy/info/{'aB' * 21}c/plain/{address}",
        f"/unsafe/meta/{address}",
    ]
    _, report, _ = check([*urls, "/a.jpg?fm=json", f"/info/_/do:1/plain/{address}"])

    assert report.startswith("4 of 5 picture URLs can be served")
    assert all(text in report for text in ("imgproxy: 2 of 3", "exif in /info/", "do in /info/"))
    assert "in your proxy" not in report


def test_cloudinarys_urls_name_their_settings(check):
    root = "https://res.cloudinary.com/demo/image/"
    urls = [
        f"{root}upload/t_card/e_trim/a.jpg",
        f"{root}upload/s--AAAAAAAA--/e_blur/a.jpg",
        f"{root}fetch/https://example.com/a.jpg",
    ]
    urls.append("https://img.example.com/image/upload/pg_2/a.jpg")
    shop = {"public": True, "cloudinary_url": "cloudinary://key:secret@demo"}
    alone, other, with_cloud = (
        check(urls, settings=settings)[1] for settings in (None, SOURCES, {"SOURCES": json.dumps({"shop": shop})})
    )

    assert alone.startswith("3 of 4 picture URLs can be served")
    for text in (
        "t_card: add card to PRESETS",
        "add trim to the source's `unsigned`",
        "res.cloudinary.com/ → your host",
    ):
        assert text in alone
    assert "no source has the cloud demo: set a source's `cloudinary_url`" in other
    assert with_cloud.startswith("1 of 4 picture URLs can be served")
    for text in (
        "wasn't made with the secret",
        "addresses at https://example.com/",
        "/ → /cloudinary/demo/ in your proxy",
    ):
        assert text in with_cloud


def test_report_without_settings(check):
    marked = "/unsafe/filters:watermark(m.png,0,0,0)/a.jpg"
    failed = '"GET /gone.jpg HTTP/1.1" 404'
    ended = check([IMGPROXY, THUMBOR, IMGIX, "/a.jpg?blur=9", marked, marked, "/a.jpg?vib=9", "/a.png", "/", failed])

    assert ended == (
        0,
        """\
5 of 8 picture URLs can be served (62.5 %).
  thumbor: 1 of 3
  imgix: 2 of 3
  imgproxy: 1 of 1
  no options: 1 of 1

In the way, most frequent first:
        2    25 %  watermark without a signature: sign the URL, \
or put the mark in a preset or in the source's `defaults`
                     /unsafe/filters:watermark(m.png,0,0,0)/a.jpg
        1  12.5 %  blur without a signature: add blur to the source's `unsigned`
                     /a.jpg?blur=9

Ignored or only approximated, so the picture may look different:
        1  12.5 %  vib
                     /a.jpg?vib=9

The addresses begin with these, so your sources must cover them:
        1  12.5 %  http://127.0.0.1:41200/
        1  12.5 %  127.0.0.1:41200/

Not counted: 1 line without a picture URL.
Not counted: 1 picture URL that got an error in the log.
imgproxy keeps a picture's copyright by default. To keep it here too, set KEEP_COPYRIGHT=true.
Origins weren't judged, because SOURCES isn't set.
imgproxy's signatures weren't judged, because IMGPROXY_KEY isn't set.
thumbor's signatures weren't judged, because THUMBOR_SECURITY_KEY isn't set.
imgix's signatures weren't judged, because a source's imgix_token isn't set.
""",
        "",
    )


@pytest.mark.parametrize(
    ("url", "is_set", "is_advised"), [(IMGPROXY, "false", True), (IMGPROXY, "true", False), (THUMBOR, "false", False)]
)
def test_keep_copyright_is_advised_for_imgproxy_until_it_is_set(check, url, is_set, is_advised):
    ended = check([url], settings=KEYS | SOURCES | {"KEEP_COPYRIGHT": is_set})
    assert ("set KEEP_COPYRIGHT=true" in ended.stdout) == is_advised


def test_everything_is_judged_with_sources_and_keys(check):
    ended = check([IMGPROXY, THUMBOR, IMGIX], settings=KEYS | SOURCES)

    assert ended.stdout.startswith("3 of 3 ")
    assert "judged" not in ended.stdout


@pytest.mark.parametrize(
    ("url", "settings", "obstacle"),
    [
        (THUMBOR.replace("70", "71"), KEYS, "wasn't made with THUMBOR_SECURITY_KEY"),
        (IMGPROXY.replace("100", "101"), KEYS, "wasn't made with IMGPROXY_KEY"),
        ("/_/w:9/plain/http://127.0.0.1/get.php%3Fid=1", {}, "Only a signed URL passes it on"),
        (IMGIX.replace("400", "401"), SOURCES, "wasn't made with a source's imgix_token"),
        (THUMBOR, SOURCES, "THUMBOR_SECURITY_KEY isn't set"),
        (IMGPROXY, SOURCES, "IMGPROXY_KEY isn't set"),
        ("/unsafe/9x9/127.0.0.1:41200/a.jpg", SOURCES, "isn't public"),
        (
            "/unsafe/9x9/https://me:pw@example.com/a.jpg",
            SOURCES,
            "at https://example.com/: make it a source's `origin`",
        ),
        ("/unsafe/9x9/2026/a.jpg", SOURCES, 'set `aliases: [""]`'),
        ("/unsafe/trim/gs://photos/a.jpg", SOURCES, "add it to `aliases`"),
        ("/unsafe/trim/127.0.0.1:41200/a.jpg", SOURCES, "set its `public`"),
        ("/unsafe/trim/127.0.0.1:41200/a.jpg", SOURCES, "add trim to the source's `unsigned`"),
        ("/a.jpg?w=9", {"PRESETS_ONLY": "true", "PRESETS": '{"thumb": "resize:9"}'}, "PRESETS_ONLY"),
        ("/a.jpg?w=9&expires=9", {}, "has expired"),
        pytest.param(f"/a.jpg?w=9&utm_source={'a' * 9000}", {}, "more than 8192 bytes", id="long"),
        (f"//img.example.com/media{IMGPROXY}", KEYS | {"IMGPROXY_HOST": "img.example.com"}, "IMGPROXY_PATH_PREFIX"),
        ("/insecure/thumb/plain/s3://photos/a.jpg", {}, "thumb: if it is a preset, add it to IMGPROXY_PRESETS"),
        ("/insecure/pr:thumb/plain/a.jpg", {}, "IMGPROXY_PRESETS"),
        ("/unsafe/99999x0/a.jpg", {}, "resize: beyond"),
        (f"/{'aB' * 21}c/wm:1/plain/s3://photos/a.jpg", {}, "IMGPROXY_WATERMARK_PATH"),
        (f"/{'a' * 27}=/filters:watermark(https://example.com/m.pdf,0,0,0)/a.jpg", {}, "watermarks in PDF"),
        ("/logo.psd?w=9", {}, "originals in PSD"),
        ("/a/%2E%2E/b.jpg?w=9", {}, "leaves its source"),
        ("/a%2F..%2Fb.jpg?w=9", {}, "a path that"),
    ],
)
def test_obstacle_is_named(check, url, settings, obstacle):
    ended = check([url], settings=settings)

    assert ended.stdout.startswith("0 of 1 ")
    assert obstacle in ended.stdout


def test_presets_are_used(check):
    assert check(["/insecure/pr:thumb/plain/a.jpg"], settings={"IMGPROXY_PRESETS": "thumb=w:9"}).stdout.startswith(
        "1 of 1 "
    )


def test_dialect_can_be_named(check):
    assert "imgproxy: 1 of 1" in check(["/x/plain/a.jpg", "/health"], "--dialect", "imgproxy").stdout


def test_prefix_of_a_proxy_is_named(check):
    assert "/media/ → /thumbor/" in check([f"/media{THUMBOR}"], settings=KEYS).stdout


def test_prefix_that_is_set_needs_no_proxy(check):
    ended = check(
        [f"/media{IMGPROXY}"], settings=KEYS | SOURCES | {"IMGPROXY_PATH_PREFIX": "/media", "KEEP_COPYRIGHT": "true"}
    )

    assert ended.stdout == "1 of 1 picture URL can be served (100 %).\n  imgproxy: 1 of 1\n"


def test_host_that_is_not_set_is_named(check):
    assert (
        "img.example.com as THUMBOR_HOST"
        in check([f"https://img.example.com{THUMBOR}"], settings=KEYS | SOURCES).stdout
    )


def test_it_judges_by_the_gateways_rule(check):
    queries = "fit=crop&max-w=9", "sepia=9&bri=9&orient=90", "trim=auto", "sepia=abc", "w=9&amp;blur=9", "pixelate=9"
    said = check([f"/a.jpg?{query}" for query in queries]).stdout

    assert said.startswith("2 of 6 picture URLs can be served")
    for text in "add trim to the source's `unsigned`", "sepia: takes a number", "add blur to", "write px=32":
        assert text in said
    assert "Ignored" not in said


def test_text_from_the_log_cannot_command_the_terminal(check):
    ended = check(
        ["/unsafe/filters:%1B[2J()/\x1b]0;a\x07\u202e/b.jpg", json.dumps({"url": "/a.jpg?txt=\ud800\x9b\n1"})]
    )

    assert ended.stdout.startswith("0 of 2 ")
    assert ended.stdout.replace("\n", "").isprintable()


def test_lists_are_bounded(check, monkeypatch):
    monkeypatch.setattr(command, "MAX_COUNTED", 40)
    ended = check([f"/unsafe/filters:f{number}()/a.jpg" for number in range(100)])

    assert "60    60 %  (others)" in ended.stdout
    assert "and 11 more" in ended.stdout


def test_long_urls_of_a_small_gzip_are_not_kept_in_memory(tmp_path):
    lines = (f"/{number}{'a' * 60_000}\N{CAT}.jpg\n".encode() for number in range(40))
    (tmp_path / "log.gz").write_bytes(gzip.compress(b"".join(lines), 1))
    settings = Settings(_env_file=None)
    tracemalloc.start()
    try:
        command.run_check_urls(settings, [tmp_path / "log.gz"], None)
        _, peak_bytes = tracemalloc.get_traced_memory()
    finally:
        tracemalloc.stop()

    assert peak_bytes < 5_000_000


@pytest.mark.parametrize("wrap", [str, lambda line: json.dumps({"log": line})], ids=["plain", "docker"])
def test_half_of_a_surrogate_pair_is_replaced(check, wrap):
    urls = [f"{url[:at]}\ud800{url[at:]}" for url in (IMGPROXY, THUMBOR, IMGIX) for at in range(1, len(url), 4)]
    lines = [wrap(json.dumps({"url": url, "host": "\udfff"})) for url in urls]

    assert "picture URLs can be served" in check(lines, settings=KEYS | SOURCES).stdout
    assert read(lines[0].encode())[0][:2] == ("\ufffd", f"/\ufffd{IMGPROXY[1:]}")


def test_standard_input(tmp_path, monkeypatch):
    monkeypatch.setattr(sys, "stdin", io.TextIOWrapper(io.BufferedReader(io.BytesIO(gzip.compress(THUMBOR.encode())))))

    assert run_command("check-urls", "-", cwd=tmp_path).stdout.startswith("1 of 1 ")


def test_a_visitors_stray_byte_costs_no_line_of_the_log(check, tmp_path):
    lines = [
        json.dumps({"request_uri": THUMBOR, "agent": agent}, ensure_ascii=False) for agent in ("a", "Caf\xe9", "b")
    ]
    (tmp_path / "stray.log").write_text("\n".join(lines), "latin-1")

    ended = check([], "stray.log")

    assert ended.returncode == 0
    assert ended.stdout.startswith("3 of 3 ")


@pytest.mark.parametrize("encoding", ["utf-16", "utf-16-le", "utf-16-be"])
def test_a_log_in_utf_16_is_refused(check, tmp_path, encoding):
    (tmp_path / "other.log").write_text("/Bonn.jpg?w=1\n", encoding)

    ended = check([], "other.log")

    assert ended.returncode == 2
    assert "other.log is not text in UTF-8" in ended.stderr


def test_a_log_may_begin_with_the_nuls_of_a_rotation():
    assert read(bytes(100) + b'"GET /a%20b.jpg?w=1 HTTP/1.1" 200') == [CAT]


def test_files_that_cannot_be_used(check, tmp_path):
    (tmp_path / "cut.gz").write_bytes(gzip.compress(f"{THUMBOR}\n".encode() * 1000)[:-8])
    cut, absent, empty = (check([], *more) for more in (["cut.gz"], ["absent"], []))

    assert (cut.returncode, absent.returncode, empty.returncode) == (1, 2, 1)
    assert "cut.gz is damaged" in cut.stderr
    assert "can be served" in cut.stdout
    assert "absent can't be read" in absent.stderr
    assert "no picture URLs" in empty.stdout


@pytest.mark.slow
def test_damaged_lines_are_all_counted(check):
    chance = random.Random(1)
    pieces = [*'/:?&=%"\t {}[],@é\0', "%ff", "unsafe/", "plain/", "/s/", "/s/shop/", "null", "9" * 5000]
    lines = []
    for line in chance.choices(
        [IMGPROXY, THUMBOR, IMGIX, CLOUDFRONT, json.dumps({"uri": IMGIX, "status": 200})], k=1000
    ):
        at = chance.randrange(len(line))
        lines.append(line[:at] + chance.choice(pieces) + line[at + chance.randrange(9) :])
    report = command.UrlReport()
    settings = Settings(_env_file=None, sources=SOURCES["SOURCES"])

    report.read(read("\n".join(lines).encode()), settings, build_url_parser(settings), None)

    assert report.urls_by_dialect.total() + report.failed_urls + report.lines_without_url == len(lines)
    assert report.served_by_dialect.total() > 0


def test_other_files_need_their_extension_in_the_source(check):
    sources = {"SOURCES": json.dumps({"m": {"origin": "http://127.0.0.1:9/", "public": True, "files": ["mp4", "pdf"]}})}
    raw = "/imgproxy/insecure/raw:1/plain/http://127.0.0.1:9/"

    assert check(["/s/m/a.mp4", "/s/m/a.pdf?dl", f"{raw}a.mp4"], settings=sources).returncode == 0
    said = check(["/s/m/a.zip", f"{raw}a.woff2"], settings=sources).stdout
    assert all(f"add {each} to the source's `files`" in said for each in ("zip", "woff2"))
