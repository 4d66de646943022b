"""Renders a file without a worker."""

from collections.abc import Sequence
from pathlib import Path

from common.domain.images.rendition import Rendered
from common.domain.processings.render_options import DEFAULT_OPTIONS, RenderOptions
from common.formats import Limits
from worker.imaging.rendering import render
from worker.pool.files import open_files


def render_file(
    source: Path,
    target: Path,
    processing_text: str,
    limits: Limits,
    marks: Sequence[Path] = (),
    options: RenderOptions = DEFAULT_OPTIONS,
) -> Rendered:
    """Does what `render` does, in this process and without its protection.

    For benchmarks, and for debugging a decoder.
    """
    with open_files(source, target, marks) as files:
        return render(files, processing_text, limits, options)
