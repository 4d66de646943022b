"""Lets the service draw the boxes for `hide`, from steps such as `redact:300x80+40+500:000000`.

STEPS is the command's argument. It has redactions, which cover an area, and may have output steps, which only choose
how the file is encoded. The result is the redacted picture, which will replace the image.
"""

from dataclasses import replace
from http import HTTPStatus
from urllib.parse import quote

from cli.messages import RequestFailed, WrongUsage, printable
from cli.pictures.hide.redacted import RedactedPicture
from common.domain.processings.processing import parse, split
from common.domain.steps import Hidden, Redact
from common.domain.visibility.hiding import PARTS, Binding, hidden_by, hiding_steps
from common.domain.visibility.uncovering import dropped_step
from common.errors import InvalidProcessing
from common.formats import Format, Size
from image_processor_client import AsyncClient, Refused
from image_processor_client.resources import Image

# The steps that STEPS may have besides `redact`.
# Renditions and sources may hide other areas by their coordinates. A step such as `crop` would move the picture beneath
# those areas, and so uncover what they hide.
OUTPUT_STEPS = ("format", "quality", "max-bytes", "effort", "frame", "background", "gamut")
ANIMATED_FORMATS = ("png", "gif", "webp")
LOSSY_FORMATS = ("jpeg", "jpg", "webp", "avif")
OPAQUE_FORMATS = ("jpeg", "jpg", "bmp")
# A lossy picture of this size fits the default MAX_UPLOAD_BYTES.
MAX_LOSSY_BYTES = 10_000_000
# If the service can't make the picture at the full size, its sides are divided by each of these numbers in turn.
SIZE_DIVISORS = (2, 4, 8)


class StepEdit:
    """An edit that the service applies. Raises WrongUsage for a text without a redact, or with a forbidden step."""

    pages = 1

    def __init__(self, text: str) -> None:
        try:
            steps = ["".join(step.lower().split()) for step in split(text)]
            self.identity = "|".join(steps)
            self._redactions: list[Redact] = []
            # The argument of each output step, by the step's name, as in {"format": "webp"}.
            self._output_arguments: dict[str, str] = {}
            for step in steps:
                self._read_step(step)
        except InvalidProcessing as error:
            raise WrongUsage(error.detail) from None
        self.hides = hidden_by(self._redactions)

        has_only_output_steps = all(name in OUTPUT_STEPS for name in self._output_arguments)
        if not self._redactions or not has_only_output_steps or self._output_arguments.get("format") == "auto":
            raise WrongUsage(
                "STEPS needs a redact, as in redact:300x80+40+500:000000, and may otherwise have only a fixed "
                f"{', '.join(OUTPUT_STEPS)}. For other changes, edit a copy and give it with --file."
            )

    def _read_step(self, text: str) -> None:
        """Notes one of the steps. Raises InvalidProcessing for a redaction with wrong arguments."""
        name, _, argument = text.partition(":")
        if name == Redact.name:
            self._redactions += [step for step in parse(text).steps if isinstance(step, Redact)]
        else:
            self._output_arguments[name] = argument

    async def redact(self, client: AsyncClient, image: Image) -> RedactedPicture:
        """Returns the picture with the steps applied, as large as the service can make it.

        Raises RequestFailed if one of the redactions covers nothing, or if the image's original is deleted.
        """
        if image.get("original_deleted_at"):
            raise RequestFailed(
                "This image's original was deleted, so no steps can be applied. Give an edited picture with --file, "
                f"or stop showing the picture with: image-processor takedown {image['id']}"
            )
        redacted = await self._largest_redacted(client, image)
        if redacted.reduced_size:
            await self._check_sources_still_hide(client, image)
        for step in self._redactions:
            await self._check_covers_something(client, image, step, redacted.reduced_size)
        return redacted

    async def _check_covers_something(
        self, client: AsyncClient, image: Image, step: Redact, reduced_size: Size | None
    ) -> None:
        """Checks that the redaction paints something.

        Raises RequestFailed if it lies outside the picture, or finds no face.

        The service doesn't report that. So this renders the area once in black and once in white, and the two files
        are equal only if nothing was painted.
        """
        output = [*_resize_steps(reduced_size), f"format:{self._output_format(image)}"]
        if "frame" in self._output_arguments:
            output.append("frame:1")
        black = await client.preview(image["id"], "|".join([replace(step, style="000000").canonical, *output]))
        white = await client.preview(image["id"], "|".join([replace(step, style="ffffff").canonical, *output]))
        if black == white:
            problem = "finds no face" if step.hides is Hidden.FACES else "covers nothing"
            raise RequestFailed(
                f"{step.canonical} {problem}. Name an area within {image['width']}x{image['height']} pixels."
            )

    async def _check_sources_still_hide(self, client: AsyncClient, image: Image) -> None:
        """Refuses a reduced picture unless STEPS also covers each area that a source hides in this image.

        A source names its areas in pixels, so in a smaller picture it would hide the wrong place.
        """
        key = image["key"]
        covered_areas = {step.area for step in self._redactions}
        for source in await client.sources():
            if not key or not key.startswith(source["key_prefix"]):
                continue
            path = quote(key.removeprefix(source["key_prefix"]))
            _, processing = await client.read_url(f"{source['url']}/{path}")
            missing_redactions = [
                step.canonical
                for step in hiding_steps(processing)
                if isinstance(step, Redact) and step.hides is Hidden.AREA and step.area not in covered_areas
            ]
            if missing_redactions:
                raise RequestFailed(
                    f"The copy has to be smaller than the original, so the source {source['name']} would no longer "
                    f"hide the right area. Add this to STEPS: |{'|'.join(missing_redactions)}"
                )

    async def _largest_redacted(self, client: AsyncClient, image: Image) -> RedactedPicture:
        """Tries the full size and then smaller sizes, because only the service knows its limits.

        Raises the service's refusal of the smallest size.
        """
        reduced = [(max(1, image["width"] // divisor), max(1, image["height"] // divisor)) for divisor in SIZE_DIVISORS]
        *larger, smallest = reduced
        for size in (None, *larger):  # None is the full size
            try:
                return await self._render_redacted(client, image, size)
            except Refused as error:
                if error.status != HTTPStatus.UNPROCESSABLE_ENTITY:
                    raise
        try:
            return await self._render_redacted(client, image, smallest)
        except Refused as error:
            is_animated = image.get("frames") not in (None, 1)
            if error.status == HTTPStatus.UNPROCESSABLE_ENTITY and is_animated:
                advice = "To keep only the first frame, add |frame:1 to STEPS."
                raise RequestFailed(f"{printable(error)}\n{advice}") from None
            raise

    async def _render_redacted(self, client: AsyncClient, image: Image, reduced_size: Size | None) -> RedactedPicture:
        output_format = self._output_format(image)
        is_lossy = output_format in LOSSY_FORMATS and self._output_arguments.get("quality") != "lossless"
        defaults = {"quality": "95", "max-bytes": str(MAX_LOSSY_BYTES)} if is_lossy else {}
        output = {**defaults, **self._output_arguments, "format": output_format}
        output_steps = [f"{name}:{argument}" for name, argument in output.items()]
        redactions = [step.canonical for step in self._redactions]
        processing = "|".join([*redactions, *_resize_steps(reduced_size), *output_steps])
        return RedactedPicture(await client.preview(image["id"], processing), f".{output_format}", reduced_size)

    def covers_redactions_of(self, image: Image) -> bool:
        """Returns whether STEPS paints over all areas and faces that the image's renditions hide, or wait to hide."""
        painted = "|".join(step.canonical for step in self._redactions)
        size = image["width"], image["height"]
        processings = [each["processing"] for each in image["renditions"].values()]
        processings += [image["processing"], *image["hiding_renditions"].values()]
        return not any(dropped_step(Binding(processing, PARTS), [painted], size) for processing in processings)

    def losses(self, image: Image) -> list[str]:
        """Returns what the image loses by being encoded again, as phrases for the user."""
        output_format = self._output_format(image)
        lost = ["EXIF data, and some quality"]
        keeps_animation = output_format in ANIMATED_FORMATS and "frame" not in self._output_arguments
        if image.get("frames") != 1 and not keeps_animation:
            lost.append("any animation")
        if output_format in OPAQUE_FORMATS and image["content_type"] != "image/jpeg":
            lost.append("any transparency")
        return lost

    def _output_format(self, image: Image) -> str:
        """Returns the format that STEPS names, or else a web format.

        An original in a web format keeps it, because renditions that name no format have their original's.
        """
        if chosen := self._output_arguments.get("format"):
            return chosen
        _, _, original_format = image["content_type"].partition("/")
        if original_format in ANIMATED_FORMATS:
            return original_format
        is_opaque = original_format == "jpeg" or image["content_type"] == Format.PDF or image["duration"]
        return "jpeg" if is_opaque else "webp"


def _resize_steps(size: Size | None) -> list[str]:
    """Returns the step that reduces a picture to this size, or no step for the full size."""
    if size is None:
        return []
    width, height = size
    return [f"resize:{width}x{height}:stretch"]
