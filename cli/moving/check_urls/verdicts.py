"""Decides whether this service would serve a URL, by asking the gateway's own parser.

An *obstacle* is a reason why the gateway would refuse the URL. The parser reports only the first obstacle. So after a
refusal, the judge tries a *remedy*: it changes the setting that may help, and asks again. The verdict then names all
of the URL's obstacles, such as a missing source and a missing key.

A *trial* is a URL under changed settings; see `trials.py`. A request is *routed* if its host or its path already
leads to one of the gateway's routes for pictures.
"""

from collections.abc import Iterator
from dataclasses import dataclass, replace
from typing import NamedTuple
from uuid import UUID

from cli.moving.check_urls import obstacles
from cli.moving.check_urls.access_log import LogEntry
from cli.moving.check_urls.recognise import (
    IMGIX_PARAMETER,
    UNREADABLE_FILE,
    SplitUrl,
    routed_path,
    unexpected_prefix,
    unknown_preset,
)
from cli.moving.check_urls.trials import ANY_SOURCE, Trial, address_root
from common.config.settings import Settings
from common.domain.delivery.link import seconds_left
from common.domain.images.image import Upload
from common.domain.sources.file_types import FILE_TYPES, extension_of
from common.domain.sources.source import PREFIX, SourcePath
from common.errors import (
    AddressUnknown,
    CloudUnknown,
    ImageNotFound,
    ImageProcessorError,
    InvalidLink,
    InvalidParameter,
    SignatureNeeded,
    UnsupportedOptions,
)
from common.formats import Format
from gateway.dialects import Original
from gateway.dialects.unsigned_steps import step_of
from gateway.dialects.url_parser import CLOUDINARY, ParsedRequest, UrlParser
from gateway.http.head_limits import MAX_ADDRESS_BYTES
from gateway.images.add_rendition import expected_bytes
from gateway.state import rendition_policy

# No file is fetched, so a URL's options are checked against a typical file of its kind.
_TYPICAL_PHOTO = Upload(
    id=UUID(int=0),
    owner="",
    filename="",
    content_type=Format.JPEG,
    size_bytes=0,
    sha256="",
    width=4000,
    height=3000,
    request_id="",
)
_TYPICAL_DOCUMENT = Original(Format.PDF, (1240, 1754))
_ORIGINALS_BY_EXTENSION = {"svg": Original(Format.SVG, (200, 100)), "ico": Original(Format.ICO, (48, 48))}

_MAX_REMEDIES = 8
_HOST_SETTINGS = {
    "imgproxy": "IMGPROXY_HOST",
    "thumbor": "THUMBOR_HOST",
    "imgix": "a source's `host`",
    "cloudinary": "CLOUDINARY_HOST",
}

# The gateway either accepts a URL or refuses it.
Outcome = ParsedRequest | ImageProcessorError


@dataclass(frozen=True, slots=True)
class Verdict:
    """The findings about one URL, as texts for the report.

    Attributes:
        obstacles: Why the URL can't be served. Empty if it can be served.
        ignored: The options that are ignored or only approximated.
        origins: The beginnings of the addresses that no source covers.
        routes: The changes to hosts or to a proxy that the URL needs to reach the gateway.
    """

    obstacles: tuple[str, ...]
    ignored: tuple[str, ...] = ()
    origins: tuple[str, ...] = ()
    routes: tuple[str, ...] = ()

    def mentions(self, text: str) -> bool:
        return text in " ".join(self.obstacles + self.ignored + self.origins + self.routes)


class _Remedy(NamedTuple):
    """A trial with one setting changed, and the obstacles to report if that change helps."""

    trial: Trial
    obstacles: list[str]


class Judge:
    """Gives verdicts on URLs under the operator's settings.

    If the settings have no sources yet, the judge assumes a public source for every address. It then also assumes
    that a signature is right if the key for it isn't set.
    """

    def __init__(self, settings: Settings, parser: UrlParser) -> None:
        self._parser = parser
        self._policy = rendition_policy(settings)
        self._has_sources = bool(self._parser.sources)

        self._trial_parser = self._parser
        if not self._has_sources:
            self._trial_parser = replace(self._parser, sources={ANY_SOURCE.name: ANY_SOURCE})

    def verdict(self, url: SplitUrl, request: LogEntry) -> Verdict:
        """Judges one request, whose URL is split into `url`."""
        gateway_path = routed_path(request, self._parser)
        address_bytes = len((gateway_path or request.path).encode()) + len(request.query.encode())
        if address_bytes > MAX_ADDRESS_BYTES:
            return Verdict((f"a URL of more than {MAX_ADDRESS_BYTES} bytes",))

        prefix = unexpected_prefix(url, request, self._parser)
        if not gateway_path:
            verdict = self._best_verdict(url, None, request.query)
            return replace(verdict, routes=self._needed_routes(url, request, prefix))

        # A segment that looks like a prefix may be a short signature, in which case the gateway accepts the path.
        if not prefix or self._accepts(gateway_path, request.query):
            return self._best_verdict(url, gateway_path, request.query)

        verdict = self._best_verdict(url, None, request.query)
        return replace(verdict, obstacles=(*verdict.obstacles, f"a prefix: {_prefix_advice(url, prefix)}"))

    def _best_verdict(self, url: SplitUrl, gateway_path: str | None, query: str) -> Verdict:
        """Tries each path at which the gateway could get the URL. Returns the verdict with the fewest obstacles."""
        trials = [self._first_trial(url, path, query) for path in self._possible_paths(url, gateway_path)]
        verdicts = [self._find_obstacles(url, trial) for trial in trials]
        best = min(verdicts, key=lambda verdict: len(verdict.obstacles))

        if best.obstacles:
            preset = unknown_preset(url, self._parser)
            if preset:
                return Verdict((f"{preset}: if it is a preset, add it to IMGPROXY_PRESETS",))
        return best

    def _possible_paths(self, url: SplitUrl, gateway_path: str | None) -> list[str]:
        """Returns the paths at which the gateway could get the URL. `gateway_path` is None if it isn't routed."""
        if url.dialect == "cloudinary":
            return [f"{CLOUDINARY}{url.endpoint}{url.rest}"]
        if gateway_path:
            return [gateway_path]
        if url.dialect == "imgix":
            # Neither the path nor the host names a source, so any source may serve the URL.
            return [f"{PREFIX}{name}/{url.rest}" for name in self._trial_parser.sources]
        return [f"/{url.dialect}/{url.endpoint}{url.signature}/{url.rest}"]

    def _first_trial(self, url: SplitUrl, path: str, query: str) -> Trial:
        """Returns the trial to begin with. Without any sources, it assumes the cloud and the keys that aren't set."""
        trial = Trial(self._trial_parser, path, query)
        if self._has_sources:
            return trial

        if trial.cloud_name:
            trial = trial.with_cloud()
        if url.has_signature(query) and not self._has_key(url):
            trial = trial.with_valid_signature(url)
        return trial

    def _find_obstacles(self, url: SplitUrl, trial: Trial) -> Verdict:
        """Removes one obstacle after another, until the gateway accepts the URL or no remedy helps."""
        obstacle_texts: list[str] = []
        origins: list[str] = []
        outcome = self._run_trial(trial)

        for _ in range(_MAX_REMEDIES):
            if isinstance(outcome, ParsedRequest):
                break
            if address := _unknown_address(outcome):
                origins.append(address_root(address))

            remedy = self._helpful_remedy(url, trial, outcome)
            if remedy is None:
                break
            obstacle_texts += remedy.obstacles
            trial = remedy.trial
            outcome = self._run_trial(trial)

        if not isinstance(outcome, ParsedRequest):
            obstacle_texts += obstacles.of_error(outcome)
            return Verdict(tuple(obstacle_texts), origins=tuple(origins))

        obstacle_texts += _file_obstacles(url, outcome, trial.query)
        ignored = tuple(str(option) for option in outcome.options.ignored)
        return Verdict(tuple(obstacle_texts), ignored, tuple(origins))

    def _helpful_remedy(self, url: SplitUrl, trial: Trial, error: ImageProcessorError) -> _Remedy | None:
        """Returns the first remedy after which the gateway accepts the URL, or refuses it for another reason."""
        for remedy in self._remedies(url, trial, error):
            outcome = self._run_trial(remedy.trial)
            if isinstance(outcome, ParsedRequest) or _cause_of(outcome) != _cause_of(error):
                return remedy
        return None

    def _remedies(self, url: SplitUrl, trial: Trial, error: ImageProcessorError) -> Iterator[_Remedy]:
        """Yields the remedies that may help against this error."""
        address = _unknown_address(error)
        if address is not None:
            # If no sources are set yet, an uncovered address is no obstacle. The report lists it under the origins.
            obstacle_texts = [obstacles.uncovered_address(address)] if self._has_sources else []
            yield _Remedy(trial.with_source_for(address), obstacle_texts)

        if isinstance(error, CloudUnknown):
            yield _Remedy(trial.with_cloud(), [obstacles.unknown_cloud(trial.cloud_name)])

        if isinstance(error, InvalidParameter) and trial.cloud_name and error.field.startswith("t_"):
            # Cloudinary's `t_NAME` is a named transformation, which this service takes from its presets.
            preset = error.field.removeprefix("t_")
            yield _Remedy(trial.with_preset(preset), [f"{error.field}: add {preset} to PRESETS"])

        if isinstance(error, UnsupportedOptions) and "raw" in error.names:
            # `raw` asks for the file unchanged, which is refused unless the source lists the file's type.
            trial_with_files = trial.with_all_file_types()
            outcome = self._run_trial(trial_with_files)
            if isinstance(outcome, ParsedRequest):
                yield _Remedy(trial_with_files, [obstacles.unlisted_file_type(extension_of(outcome.path))])

        if isinstance(error, InvalidLink):
            yield from self._signature_remedies(url, trial, error)

    def _signature_remedies(self, url: SplitUrl, trial: Trial, error: InvalidLink) -> Iterator[_Remedy]:
        """Yields the remedies for a signature that is wrong or missing."""
        if url.has_signature(trial.query):
            yield _Remedy(trial.with_valid_signature(url), self._signature_obstacles(url))

        if isinstance(error, SignatureNeeded):
            steps = [step_of(option) for option in error.names]
            obstacle_texts = [obstacles.unsigned_option(option) for option in error.names]
            yield _Remedy(trial.with_unsigned_steps(steps), obstacle_texts)

        yield _Remedy(trial.with_public_sources(), [obstacles.PRIVATE_SOURCE])
        yield _Remedy(trial.without_presets_only(), [obstacles.PRESETS_ONLY])

    def _signature_obstacles(self, url: SplitUrl) -> list[str]:
        if self._has_key(url):
            return [obstacles.wrong_signature(url.dialect)]
        if url.dialect == "cloudinary":
            return []  # The secret is missing because the whole cloud is unknown, which is reported already.
        return [obstacles.missing_key(url.dialect)]

    def _has_key(self, url: SplitUrl) -> bool:
        """Whether the settings have a key with which to check this URL's signature."""
        match url.dialect:
            case "imgproxy":
                return bool(self._parser.imgproxy.keys)
            case "thumbor":
                return bool(self._parser.thumbor.key)
            case "cloudinary":
                return url.endpoint.removesuffix("/") in self._parser.clouds
        return any(source.imgix_token for source in self._parser.sources.values())

    def _accepts(self, path: str, query: str) -> bool:
        """Whether the gateway accepts this path under the settings as they are."""
        return isinstance(self._run_trial(Trial(self._parser, path, query)), ParsedRequest)

    def _run_trial(self, trial: Trial) -> Outcome:
        """Runs all of the gateway's checks that need no file, and returns the parsed request or the refusal."""
        try:
            parsed = trial.parser.parse(trial.path, trial.query)
            self._check_servable(trial, parsed)
        except ImageProcessorError as error:
            return error.with_traceback(None)  # The frames would keep the trial alive in a reference cycle.
        return parsed

    def _check_servable(self, trial: Trial, parsed: ParsedRequest) -> None:
        """Checks that the gateway would serve a parsed URL, and raises the gateway's error if not.

        The gateway's own functions are called for their checks, so their results aren't used.
        """
        seconds_left(parsed.options.expires_at)  # raises LinkExpired
        if parsed.options.is_file:
            if not parsed.source.may_send_unchanged(parsed.path):
                raise ImageNotFound(obstacles.ignored_file(parsed.source_path))
            return

        for file in (parsed.source_path, *parsed.mark_paths):
            if file.source.ignores(file.path):
                raise ImageNotFound(obstacles.ignored_file(file))

        parsed.source.key_of(parsed.path)  # raises InvalidPath
        original = _typical_original(trial, parsed)
        processing = parsed.processing(original)
        expected_bytes(processing, original.kind, original.size, original.frames, self._policy)  # checks the limits

    def _needed_routes(self, url: SplitUrl, request: LogEntry, prefix: str) -> tuple[str, ...]:
        """Says how a request that isn't routed yet can reach the gateway."""
        if url.dialect == "cloudinary":
            has_cloud_name = request.path.startswith(f"{url.prefix}/{url.endpoint}")
            root = CLOUDINARY if has_cloud_name else f"{CLOUDINARY}{url.endpoint}"
            if request.host.endswith(".cloudinary.com"):  # Cloudinary's own hosts can't be pointed at this service.
                return (f"{request.host}/ → your host and {root} in the stored URLs",)
            if not has_cloud_name:
                return (f"/ → {root} in your proxy",)

        routes = []
        if request.host and self._has_sources:
            routes.append(f"{request.host} as {_HOST_SETTINGS[url.dialect]}")
        has_prefix = bool(url.prefix if url.dialect == "cloudinary" else prefix)
        if has_prefix:
            routes.append(_prefix_advice(url, prefix))
        return tuple(routes)


def _prefix_advice(url: SplitUrl, prefix: str) -> str:
    advice = f"{prefix}/ → /{url.dialect}/ in your proxy"
    return f"{advice}, or IMGPROXY_PATH_PREFIX" if url.dialect == "imgproxy" else advice


def _typical_original(trial: Trial, parsed: ParsedRequest) -> Original:
    """Returns a typical file of the kind that the URL seems to name."""
    path = parsed.path
    if trial.cloud_name:
        if parsed.options.page > 1:
            return _TYPICAL_DOCUMENT
        path = trial.path  # A public id has no extension, so only the URL hints at the file's format.

    extension = path.rpartition(".")[2].lower()
    return _ORIGINALS_BY_EXTENSION.get(extension) or Original.of_file(_TYPICAL_PHOTO)


def _file_obstacles(url: SplitUrl, parsed: ParsedRequest, query: str) -> list[str]:
    """Names the files of an accepted URL that the gateway couldn't read once it had fetched them."""
    if parsed.options.is_file:
        return []

    original = parsed.source_path
    extension = extension_of(original.path)
    # imgix sends a file as it is if the URL has no parameters.
    is_download = url.dialect == "imgix" and extension in FILE_TYPES and not IMGIX_PARAMETER.search(query)

    obstacle_texts = []
    if is_download and not original.source.can_rasterize(original.path):
        obstacle_texts.append(obstacles.unlisted_file_type(extension))
    elif format_name := _unreadable_format(original):
        obstacle_texts.append(f"originals in {format_name}")

    for watermark in parsed.mark_paths:
        if format_name := _unreadable_format(watermark):
            obstacle_texts.append(f"watermarks in {format_name}")
    return obstacle_texts


def _unreadable_format(file: SourcePath) -> str | None:
    """Returns the file's format, such as PSD, if its source can't make a picture of it."""
    if file.source.can_rasterize(file.path):
        return None
    extension = UNREADABLE_FILE.search(file.path)
    return extension[1].upper() if extension else None


def _cause_of(error: ImageProcessorError) -> tuple[object, ...]:
    """Returns a value that is equal for two refusals if they have the same cause."""
    match error:
        case SignatureNeeded():
            return SignatureNeeded, error.names
        case InvalidLink():
            return InvalidLink, error.obstacle
        case InvalidParameter():
            return type(error), error.field, _unknown_address(error)
    return type(error), _unknown_address(error)


def _unknown_address(error: ImageProcessorError) -> str | None:
    """Returns the address of the picture or of a watermark, if the error says that no source covers it."""
    for candidate in (error, error.__cause__):
        if isinstance(candidate, AddressUnknown):
            return candidate.address
    return None
