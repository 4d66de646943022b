"""Turns the options of an imgproxy URL into the `UrlOptions` for a picture.

This module decides what needs no original: which watermarks are drawn where, which formats a client may be offered, and
which options have no effect. steps.py writes the steps once the original is known.

A *pipeline* is one part of a URL that is chained with `-`: `w:300/-/bl:2` has two. Throughout, `options` holds the last
pipeline, and `options.pipelines` lists them all.
"""

from dataclasses import replace

from common.domain.processings.processing import Processing
from common.domain.sources.optimizations import Optimizations
from common.formats import Format
from gateway.dialects import Original, UrlOptions
from gateway.dialects.imgproxy.config import Config
from gateway.dialects.imgproxy.options import Options
from gateway.dialects.imgproxy.path import (
    url_in_option,
)
from gateway.dialects.imgproxy.steps import Watermarks, processing_of
from gateway.dialects.imgproxy.trim import ignored_with_trim
from gateway.dialects.imgproxy.watermark import picture_watermark, text_watermark
from gateway.dialects.notes import Note
from gateway.dialects.unsigned_chains import checked_chain
from gateway.dialects.watermarks import Mark


def picture_request(file_request: UrlOptions, options: Options, config: Config, *, is_signed: bool) -> UrlOptions:
    """Turns the request for a file into the request for a picture that is made from it."""
    auto_formats = _auto_formats(options, config)
    marks = [_picture_watermark(pipeline, config) for pipeline in options.pipelines]
    watermarks = _watermarks_by_pipeline(options, marks, config, is_signed=is_signed)
    # Only the operator can sign a URL or define a preset. Any other chain may come from a visitor.
    is_untrusted_chain = options.is_chained and not (is_signed or options.rights.is_preset)

    def processing_for(original: Original) -> Processing:
        processing = processing_of(
            options, watermarks, original, usual_quality=config.quality, picks_format=bool(auto_formats)
        )
        if is_untrusted_chain:
            # A preset may add a watermark to any URL. Padding and then cropping could cut that watermark off.
            return checked_chain(processing, refuses_crop_after_pad=True)
        return processing

    return replace(
        file_request,
        is_file=False,
        processing=processing_for,
        auto_formats=auto_formats,
        optimizations=_optimizations(options, auto_formats),
        uses_original_filename=True,
        as_stored=not options.auto_rotate,
        enlarges=any(pipeline.enlarge or pipeline.min_width or pipeline.min_height for pipeline in options.pipelines),
        rights=options.rights,
        page=options.page + 1,
        marks=tuple(mark for mark in marks if mark),
        may_send_svg=True,
        fallback=url_in_option(options.fallback, config) if options.fallback else None,
        ignored=_ignored_options(options, auto_formats),
    )


def _picture_watermark(pipeline: Options, config: Config) -> Mark | None:
    """Returns a pipeline's watermark picture, if any. `watermark_url` overrides the address in the settings."""
    address = url_in_option(pipeline.mark_address, config) if pipeline.mark_address else config.watermark_address
    return picture_watermark(pipeline, address, config.watermark_opacity)


def _watermarks_by_pipeline(
    options: Options, marks: list[Mark | None], config: Config, *, is_signed: bool
) -> list[Watermarks]:
    """Returns, for each pipeline, the watermarks to draw at its end.

    `marks` has each pipeline's watermark picture. Such a picture is drawn after all steps, unless the returned list
    reserves an earlier place for it with a placeholder step.
    """
    texts = [text_watermark(pipeline, config.watermark_opacity) for pipeline in options.pipelines]
    watermarks: list[Watermarks] = [[] for _ in options.pipelines]
    if not is_signed:
        # Everything is drawn last, so that a visitor can't append a pipeline that cuts off a preset's watermark.
        watermarks[-1] = [text for text in texts if text]
        return watermarks

    for index, (mark, text) in enumerate(zip(marks, texts, strict=True)):
        if text:
            watermarks[index] = [text]
        elif mark and options.is_chained:
            watermarks[index] = [mark.placeholder_step]
    return watermarks


def _auto_formats(options: Options, config: Config) -> frozenset[Format]:
    """Returns the formats that a client gets if its Accept header names them."""
    if options.picks_best:
        offered = {Format.WEBP: True, Format.AVIF: True, Format.JXL: config.auto_jxl}
    elif options.format is None:
        offered = {
            Format.WEBP: config.auto_webp or config.enforce_webp,
            Format.AVIF: config.auto_avif,
            Format.JXL: config.auto_jxl,
        }
    else:
        # A client that doesn't accept WebP can only be given JPEG, PNG or GIF instead. If the URL names another format,
        # WebP isn't enforced, so that such a client still gets the named format.
        has_fallback = options.format in (Format.JPEG, Format.PNG, Format.GIF)
        offered = {Format.WEBP: config.enforce_webp and has_fallback}
    return frozenset(kind for kind, is_on in offered.items() if is_on)


def _optimizations(options: Options, auto_formats: frozenset[Format]) -> Optimizations:
    """Returns how freely the worker may choose the result's encoding."""
    names_quality = bool(options.quality or options.format_qualities or options.autoquality_bytes)
    # If the URL names a format and WebP is enforced, the result must be in one of these two formats. So the worker may
    # not send the original's data, which could be in a third.
    restricts_format = bool(options.format and auto_formats)
    allowed = Optimizations.of_url(names_quality=names_quality)
    return allowed & ~Optimizations.ORIGINAL if restricts_format else allowed


def _ignored_options(options: Options, auto_formats: frozenset[Format]) -> tuple[Note, ...]:
    """Returns the options that have an effect in imgproxy, but none here."""
    ignored: list[Note] = []
    for pipeline in options.pipelines:
        ignored += pipeline.ignored.values()
        ignored += ignored_with_trim(pipeline)
    # A negotiated format gets a quality that is derived from JPEG's, so its entry in `format_quality` is unused.
    if not options.quality and auto_formats & options.format_qualities.keys():
        ignored.append("format_quality")
    return tuple(dict.fromkeys(ignored))
