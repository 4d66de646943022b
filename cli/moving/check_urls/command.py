"""`image-processor check-urls`: says which share of a log's picture URLs this service can serve.

The command reads each request (`access_log.py`), recognises a picture's URL (`recognise.py`), and judges it
(`verdicts.py`). Then it prints how often each finding has occurred. It fetches nothing.
"""

import io
import sys
import zlib
from collections import Counter
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass, field
from functools import lru_cache
from pathlib import Path
from typing import cast

import typer

from cli.messages import WrongUsage, counted, printable
from cli.moving.check_urls.access_log import LogEntry, requests_in
from cli.moving.check_urls.recognise import SplitUrl, recognised
from cli.moving.check_urls.shapes import BLANK, Shapes
from cli.moving.check_urls.verdicts import Judge, Verdict
from common.config.settings import Settings
from gateway.dialects.url_parser import UrlParser
from gateway.url_settings import build_url_parser

# A log may have any number of different findings. To bound the memory, each of the report's lists counts only this
# many separately, and the rest as "(others)".
MAX_COUNTED = 10_000
# Each list prints only its most frequent findings.
MAX_SHOWN = 30
_LONGEST_FINDING = 150
_LONGEST_EXAMPLE = 300
_CACHED_VERDICTS = 2_000
# A longer URL is judged each time, so that the cache stays small.
_LONGEST_CACHED_URL = 1_000
_KEEP_COPYRIGHT = "imgproxy keeps a picture's copyright by default. To keep it here too, set KEEP_COPYRIGHT=true."


@dataclass(slots=True)
class FindingCounts:
    """One list of the report: how many URLs have each finding, with the first such URL as an example."""

    counts: Counter[str] = field(default_factory=Counter)
    examples: dict[str, str] = field(default_factory=dict)

    def add(self, findings: Sequence[str], example: str = "") -> None:
        """Counts the findings of one URL. A finding that the URL has twice counts once."""
        if not findings:
            return
        if len(example) > _LONGEST_EXAMPLE:
            example = f"{example[:_LONGEST_EXAMPLE]}…"

        for finding in dict.fromkeys(text[:_LONGEST_FINDING] for text in findings if text):
            has_room = finding in self.counts or len(self.counts) < MAX_COUNTED
            row = finding if has_room else "(others)"
            self.counts[row] += 1
            self.examples.setdefault(row, example)

    def lines(self, title: str, total: int) -> Iterator[str]:
        """Yields the list's title and its most frequent findings, each with its share of `total` URLs."""
        if self.counts:
            yield f"\n{title}"
        for finding, count in self.counts.most_common(MAX_SHOWN):
            yield f"{count:>9} {_share(count, total):>7}  {printable(finding)}"
            if self.examples[finding]:
                yield f"{'':21}{printable(self.examples[finding])}"
        if len(self.counts) > MAX_SHOWN:
            yield f"{'':19}and {len(self.counts) - MAX_SHOWN} more"


class _CachingJudge:
    """Judges all URLs of the same shape only once. A shape is a URL without its irrelevant parts; see `shapes.py`."""

    def __init__(self, settings: Settings, parser: UrlParser) -> None:
        self._shapes = Shapes(parser)
        self._judge = Judge(settings, parser)
        self._cached_verdict = lru_cache(_CACHED_VERDICTS)(self._judge.verdict)

    def verdict(self, url: SplitUrl, request: LogEntry) -> Verdict:
        is_short = len(request.host) + len(request.path) + len(request.query) < _LONGEST_CACHED_URL
        get_verdict = self._cached_verdict if is_short else self._judge.verdict

        verdict = get_verdict(*self._shapes.of(url, request))
        # The verdict quotes a part that was blanked. The report must show the real text, so the real URL is judged.
        if verdict.mentions(BLANK):
            return get_verdict(url, request)
        return verdict


@dataclass(slots=True)
class UrlReport:
    """Counts the verdicts on a log's URLs, and writes the report.

    Attributes:
        urls_by_dialect: The number of judged URLs, by dialect.
        served_by_dialect: The number of URLs that can be served, by dialect.
        failed_urls: The number of picture URLs that got an error in the log, and so aren't judged.
        lines_without_url: The number of lines without a picture URL.
    """

    urls_by_dialect: Counter[str] = field(default_factory=Counter)
    served_by_dialect: Counter[str] = field(default_factory=Counter)
    failed_urls: int = 0
    lines_without_url: int = 0
    obstacles: FindingCounts = field(default_factory=FindingCounts)
    ignored: FindingCounts = field(default_factory=FindingCounts)
    origins: FindingCounts = field(default_factory=FindingCounts)
    routes: FindingCounts = field(default_factory=FindingCounts)

    def read(
        self, requests: Iterable[LogEntry | None], settings: Settings, parser: UrlParser, dialect: str | None
    ) -> None:
        """Judges and counts the requests of one file."""
        judge = _CachingJudge(settings, parser)
        for request in requests:
            url = recognised(request, parser, dialect) if request else None
            if request is None or url is None:
                self.lines_without_url += 1
            elif request.has_failed:
                self.failed_urls += 1
            else:
                self._count(url, request, judge.verdict(url, request))

    def lines(self, settings: Settings, parser: UrlParser) -> Iterator[str]:
        """Yields the lines of the report."""
        total = self.urls_by_dialect.total()
        served = self.served_by_dialect.total()
        if total:
            yield f"{served} of {counted(total, 'picture URL')} can be served ({_share(served, total)})."
        else:
            yield "There are no picture URLs. Give an access log, or a list with a URL or a path on each line."
        for label, count in self.urls_by_dialect.most_common():
            yield f"  {label}: {self.served_by_dialect[label]} of {count}"

        yield from self.obstacles.lines("In the way, most frequent first:", total)
        yield from self.ignored.lines("Ignored or only approximated, so the picture may look different:", total)
        yield from self.routes.lines("To reach this service, they need a host or another prefix:", total)
        if not parser.sources:
            yield from self.origins.lines("The addresses begin with these, so your sources must cover them:", total)

        notes = list(self._notes(settings, parser))
        if notes:
            yield ""
            yield from notes

    def _count(self, url: SplitUrl, request: LogEntry, verdict: Verdict) -> None:
        # A plain path is served by imgix's route, but the operator wouldn't call it an imgix URL.
        is_plain_path = url.dialect == "imgix" and not request.query
        label = "no options" if is_plain_path else url.dialect
        self.urls_by_dialect[label] += 1
        if not verdict.obstacles:
            self.served_by_dialect[label] += 1

        example = f"{request.path}?{request.query}".removesuffix("?")
        self.obstacles.add(verdict.obstacles, example)
        self.ignored.add(verdict.ignored, example)
        self.origins.add(verdict.origins)
        self.routes.add(verdict.routes)

    def _notes(self, settings: Settings, parser: UrlParser) -> Iterator[str]:
        if self.lines_without_url:
            yield f"Not counted: {counted(self.lines_without_url, 'line')} without a picture URL."
        if self.failed_urls:
            yield f"Not counted: {counted(self.failed_urls, 'picture URL')} that got an error in the log."
        if self.urls_by_dialect["imgproxy"] and not settings.keep_copyright:
            yield _KEEP_COPYRIGHT
        if self.urls_by_dialect.total() and not parser.sources:
            yield from self._notes_without_sources(parser)

    def _notes_without_sources(self, parser: UrlParser) -> Iterator[str]:
        yield "Origins weren't judged, because SOURCES isn't set."

        missing_keys = {}
        if not parser.imgproxy.keys:
            missing_keys["imgproxy"] = "IMGPROXY_KEY"
        if not parser.thumbor.key:
            missing_keys["thumbor"] = "THUMBOR_SECURITY_KEY"
        missing_keys["imgix"] = "a source's imgix_token"
        missing_keys["cloudinary"] = "a source's cloudinary_url"

        for dialect, setting in missing_keys.items():
            if self.urls_by_dialect[dialect]:
                yield f"{dialect}'s signatures weren't judged, because {setting} isn't set."


def run_check_urls(settings: Settings, files: Sequence[Path], dialect: str | None) -> bool:
    """Prints the report. Returns False if a file was damaged, or if there were no picture URLs.

    Raises WrongUsage if a file can't be opened or is in UTF-16, and WrongConfiguration.
    """
    parser = build_url_parser(settings)
    report = UrlReport()
    are_all_intact = True
    for path in files:
        with _open_log(path) as file:
            try:
                report.read(requests_in(file), settings, parser, dialect)
            except UnicodeError:
                raise _not_utf8(path) from None
            except (OSError, EOFError, zlib.error) as error:
                warning = f"image-processor: {path} is damaged, so only its beginning is counted: {error}"
                typer.echo(printable(warning), err=True)
                are_all_intact = False

    for line in report.lines(settings, parser):
        typer.echo(line)
    return are_all_intact and report.urls_by_dialect.total() > 0


def _open_log(path: Path) -> io.BufferedReader:
    if str(path) == "-":
        return cast(io.BufferedReader, sys.stdin.buffer)
    try:
        return path.open("rb")
    except OSError as error:
        message = f"{path} can't be read: {error.strerror}. Name a log, a list of URLs, or - for stdin."
        raise WrongUsage(printable(message)) from None


def _not_utf8(path: Path) -> WrongUsage:
    message = f"{path} is not text in UTF-8. Convert it, as with `iconv -f UTF-16 -t UTF-8`."
    return WrongUsage(printable(message))


def _share(part: int, total: int) -> str:
    """Formats a share as a percentage with one decimal. It is rounded down, so that 100 % means all."""
    per_mille = part * 1000 // total
    if part and not per_mille:
        return "<0.1 %"
    return f"{per_mille / 10:g} %"
