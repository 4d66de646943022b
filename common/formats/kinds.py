"""The formats, and one record for each with what differs between them.

Other code reads the record, and names a format only for behaviour that no other format has. CONTRIBUTING.md says how to
add one.
"""

from collections.abc import Collection
from dataclasses import dataclass, replace
from enum import StrEnum

from common.formats import samples

DEFAULT_QUALITY = 85
DECODING_MILLISECONDS = 20


class Format(StrEnum):
    """The value is the content type."""

    JPEG = "image/jpeg"
    PNG = "image/png"
    WEBP = "image/webp"
    GIF = "image/gif"
    TIFF = "image/tiff"
    BMP = "image/bmp"
    HEIC = "image/heic"
    AVIF = "image/avif"
    SVG = "image/svg+xml"
    ICO = "image/x-icon"
    JXL = "image/jxl"
    PDF = "application/pdf"
    MOV = "video/quicktime"
    MP4 = "video/mp4"
    WEBM = "video/webm"
    MKV = "video/x-matroska"
    RAW = "image/x-dcraw"

    @property
    def traits(self) -> Traits:
        return _TRAITS[self]

    @property
    def label(self) -> str:
        """The name that a processing uses, as in `format:webp`."""
        return self.name.lower()

    @property
    def noun(self) -> str:
        """What messages call a file of this format."""
        return self.traits.noun or self.name

    def is_taken(self, opt_ins: Collection[str]) -> bool:
        """Whether a file of this format may come in where these options are on."""
        return not self.traits.opt_in or self.traits.opt_in in opt_ins

    @property
    def is_written(self) -> bool:
        """Whether pixels can be written in this format."""
        return self.traits.is_written

    @property
    def is_drawn(self) -> bool:
        """Whether a file of this format is drawn at the size that is asked for, and so is sharp at any size."""
        return self.traits.is_drawn

    @property
    def has_pages(self) -> bool:
        """Whether a file of this format can have several pages."""
        return self.traits.has_pages

    def document_pages(self, pages: int | None) -> int | None:
        """Returns the `pages` that users see for a file with so many. A TIFF of one page is a picture, and has none."""
        is_picture = pages == 1 and self.is_written
        return None if is_picture else pages

    @property
    def is_video(self) -> bool:
        return self.startswith("video/")

    @property
    def extra(self) -> str:
        """The name of the extra that installs its optional package."""
        return self.traits.opt_in or self.label

    @property
    def needs_extra(self) -> bool:
        """Whether it can't come in unless the workers have the extra that is named like its opt-in.

        A gateway can't know that.
        """
        return self.traits.is_measured and self.traits.optional_package is not None

    @property
    def is_animated(self) -> bool:
        """Whether an output of this format keeps the frames of any animation."""
        return self.traits.is_animated

    def keeps_frames_of(self, given: Format) -> bool:
        """Whether an output of this format keeps the frames of an upload in the given one."""
        return self.is_animated or (self is given and self.traits.keeps_own_frames)

    @property
    def max_side(self) -> int:
        """The longest side of an output in pixels."""
        return self.traits.max_side

    @property
    def max_pixels(self) -> int:
        """The pixel limit of an output."""
        return self.traits.max_pixels or self.max_side**2


@dataclass(frozen=True, slots=True, kw_only=True)
class Traits:
    """The properties that differ between formats."""

    extensions: tuple[str, ...]
    """The extensions of its files' names, with the usual one first."""
    signature: bytes = b""
    """A regular expression for a file's first bytes.

    Without one, `sniff` has code for the format.
    """
    reader: str = ""
    """The function that reads its header, as `module:name`.

    It takes a FileBytes, and returns a Header.
    """
    decoder: str = ""
    """The function that makes its frames (see DECODERS in worker/imaging/decoding).

    A format that is drawn has none.
    For one that is measured, it is a module with `measure` and `picture`.
    """
    loads: tuple[str, ...] = ()
    """The functions that load its libraries before the sandbox closes, because no file can be opened there."""
    is_measured: bool = False
    """It is too complex for the gateway to parse, so it has no reader.

    A worker measures it in the sandbox.
    """
    opt_in: str = ""
    """The option without which a ticket refuses it.

    If it is measured, so do sources, `push` and `import`.
    """
    noun: str = ""
    default_output: Format | None = None
    """What an upload becomes if it doesn't keep its format."""
    is_drawn: bool = False
    has_pages: bool = False
    is_attachment: bool = False
    """A browser must not open the original, which may have scripts or be of any kind."""
    is_cleaned: bool = False
    """As an output, it is the original without what could do harm.

    No pixels are made.
    """
    optional_package: str | None = None
    """What an extra installs for it.

    Without that, the self-test leaves the format out.
    """
    decoding_milliseconds: int = DECODING_MILLISECONDS
    """The CPU time to decode a megapixel."""
    long_decoding_milliseconds: int = 10
    """The same for the later frames of a very long animation, which must mostly repeat each other to fit into a file.

    It is low for a format whose decoder only touches the part that changes.
    """
    sample: bytes = b""
    """For the workers' self-test, if the format isn't written: a square whose quarters are red, green / blue, white."""

    # The rest describes an output.
    is_written: bool = True
    has_alpha: bool = True
    is_animated: bool = False
    keeps_own_frames: bool = False
    """It keeps the frames of an upload in the same format only."""
    is_lossy: bool = False
    default_quality: int = DEFAULT_QUALITY
    same_look: tuple[tuple[int, int], ...] = ()
    """JPEG's quality, and the one that looks the same on photos.

    The latter lies between that of equal SSIMULACRA2 and that of equal PSNR.

    Links find their stored renditions by these figures, so a change would change what they show.
    """
    max_side: int = 65_535
    max_pixels: int | None = None
    max_moving_pixels: int | None = None
    """Of one frame of an animation."""
    milliseconds: int = 60
    """The CPU time to write a megapixel, where domain/processings/encoder_effort.py has no figure.

    The default is right for animations, whose frames mostly repeat what was there. A photo as PNG costs up to three
    times as much.
    """
    high_effort_milliseconds: int | None = None
    high_effort_moving_milliseconds: int | None = None
    bytes_per_pixel: float = 3
    """How large opaque noise becomes, which compresses worst.

    A photo takes a fortieth to a third of this.
    """
    alpha_bytes_per_pixel: float = 1


_VIDEO = Traits(
    extensions=(),
    decoder="worker.imaging.decoding.video",
    loads=("worker.imaging.decoding.video:load",),
    is_measured=True,
    opt_in="video",
    noun="video",
    default_output=Format.JPEG,
    is_attachment=True,
    optional_package="av",
    decoding_milliseconds=200,  # the frames since the last key frame are decoded too
    is_written=False,
)

_TRAITS = {
    Format.JPEG: Traits(
        extensions=("jpg", "jpeg", "jpe", "jfif"),
        signature=rb"\xff\xd8\xff",
        reader="common.formats.jpeg:read_jpeg",
        decoder="worker.imaging.decoding.jpeg:decode_jpeg",
        has_alpha=False,
        is_lossy=True,
        bytes_per_pixel=0.7,
        max_side=65_500,  # libjpeg neither reads nor writes more
    ),
    Format.PNG: Traits(
        extensions=("png", "apng"),
        signature=rb"\x89PNG\r\n\x1a\n",
        reader="common.formats.png:read_png",
        decoder="worker.imaging.decoding.png:decode_png",
        loads=("worker.imaging.decoding.png:load_crate",),
        long_decoding_milliseconds=2,
        is_animated=True,
        high_effort_milliseconds=700,
        high_effort_moving_milliseconds=200,
    ),
    Format.WEBP: Traits(
        extensions=("webp",),
        signature=rb"RIFF.{4}WEBP",
        reader="common.formats.webp:read_webp",
        decoder="worker.imaging.decoding.webp:decode_webp",
        loads=("worker.imaging.decoding.webp:load_libwebp",),
        is_animated=True,
        is_lossy=True,
        noun="WebP",
        same_look=((1, 1), (10, 1), (30, 27), (50, 50), (70, 73), (80, 82), (85, 86), (90, 93), (95, 99), (100, 100)),
        max_side=16_383,
        high_effort_moving_milliseconds=150,
        bytes_per_pixel=1.1,
    ),
    Format.GIF: Traits(
        extensions=("gif",),
        signature=rb"GIF8[79]a",
        reader="common.formats.gif:read_gif",
        decoder="worker.imaging.decoding.gif:decode_gif",
        long_decoding_milliseconds=2,
        is_animated=True,
        high_effort_milliseconds=300,
        high_effort_moving_milliseconds=150,
        bytes_per_pixel=1.1,
        alpha_bytes_per_pixel=0,
    ),
    Format.TIFF: Traits(
        extensions=("tiff", "tif"),
        signature=rb"II\*\x00|MM\x00\*",
        reader="common.formats.tiff:read_tiff",
        decoder="worker.imaging.decoding.tiff:decode_tiff",
        has_pages=True,
        bytes_per_pixel=4,
    ),
    Format.BMP: Traits(
        extensions=("bmp",),
        signature=rb"BM",
        reader="common.formats.bmp:read_bmp",
        decoder="worker.imaging.decoding.bmp:decode_bmp",
        has_alpha=False,
        milliseconds=5,
    ),
    # No free HEIC encoder may be included, and browsers don't show HEIC.
    Format.HEIC: Traits(
        extensions=("heic", "heif", "hif"),
        reader="common.formats.heif:read_heif",
        decoder="worker.imaging.decoding.heif:decode_heif",
        default_output=Format.JPEG,
        is_written=False,
        sample=samples.HEIC,
    ),
    Format.AVIF: Traits(
        extensions=("avif",),
        reader="common.formats.heif:read_heif",
        decoder="worker.imaging.decoding.heif:decode_heif",
        keeps_own_frames=True,
        is_lossy=True,
        default_quality=75,  # looks a little better than a JPEG of 85, in three quarters of the bytes
        same_look=((1, 1), (10, 11), (30, 38), (50, 48), (70, 56), (80, 62), (85, 70), (90, 84), (95, 92), (100, 100)),
        max_side=32_768,  # libavif, which browsers use, decodes no more by default
        # A render has 1 GiB by default. The encoder takes about 32 bytes a pixel, and 180 for an animation with
        # transparency.
        max_pixels=25_000_000,
        max_moving_pixels=4_000_000,
        milliseconds=150,
        high_effort_moving_milliseconds=200,
        bytes_per_pixel=0.7,
    ),
    Format.JXL: Traits(
        extensions=("jxl",),
        signature=rb"\xff\x0a|\x00\x00\x00\x0cJXL \r\n\x87\n",
        reader="common.formats.jxl:read_jxl",
        decoder="worker.imaging.decoding.jxl:decode_jxl",
        loads=("worker.imaging.decoding.jxl:load",),
        noun="JPEG XL",
        optional_package="imagecodecs",
        is_lossy=True,
        same_look=((1, 1), (10, 4), (30, 28), (50, 55), (70, 72), (80, 80), (85, 84), (90, 92), (95, 96), (100, 100)),
        max_pixels=25_000_000,  # with transparency, a much larger picture takes more than a render's default memory
        bytes_per_pixel=1.1,
    ),
    Format.SVG: Traits(
        extensions=("svg",),
        reader="common.formats.svg:read_svg",
        default_output=Format.PNG,
        is_drawn=True,
        is_attachment=True,
        is_cleaned=True,
        opt_in="svg",
        is_written=False,
        bytes_per_pixel=4,  # a guess, as for an inline picture: its size says little about a drawing
    ),
    Format.PDF: Traits(
        extensions=("pdf",),
        signature=rb"%PDF-",
        default_output=Format.PNG,
        is_drawn=True,
        is_attachment=True,
        is_measured=True,
        has_pages=True,
        opt_in="pdf",
        loads=("worker.imaging.pdf.library:load",),
        sample=samples.PDF,
        is_written=False,
    ),
    # An MP4 or HEIF file whose first box has 256 bytes begins in the same way.
    Format.ICO: Traits(
        extensions=("ico",),
        signature=rb"\x00\x00\x01\x00(?!ftyp)",
        reader="common.formats.ico:read_ico",
        decoder="worker.imaging.decoding.ico:decode_ico",
        default_output=Format.PNG,
        max_side=256,
    ),
    Format.MOV: replace(_VIDEO, extensions=("mov",), signature=rb".{4}ftypqt  |[\x00-\x08].{3}(?:moov|mdat|wide)"),
    # Sound, CR3 and HEIF have the same first box. `sniff` looks for the brands of HEIC and AVIF first.
    Format.MP4: replace(_VIDEO, extensions=("mp4", "m4v"), signature=rb".{4}ftyp(?!M4[ABP] |crx |mif1|msf1)"),
    Format.WEBM: replace(
        _VIDEO, extensions=("webm",), signature=rb"\x1a\x45\xdf\xa3.{,64}\x42\x82.{1,8}webm", sample=samples.WEBM
    ),
    Format.MKV: replace(_VIDEO, extensions=("mkv",), signature=rb"\x1a\x45\xdf\xa3"),
    Format.RAW: Traits(
        extensions=(
            "dng",
            "nef",
            "nrw",
            "arw",
            "cr2",
            "cr3",
            "crw",
            "raf",
            "orf",
            "rw2",
            "pef",
            "srw",
            "3fr",
            "iiq",
            "mrw",
            "x3f",
        ),
        # Most kinds begin as a TIFF does. `recognize` tells those by their fields.
        signature=rb".{4}ftypcrx |.{6}HEAPCCDR|FUJIFILMCCD-RAW|IIR[OS]|MMOR|IIU\x00|\x00MRM|FOVb",
        decoder="worker.imaging.decoding.camera_raw",
        loads=("worker.imaging.decoding.camera_raw:load",),
        is_measured=True,
        opt_in="raw",
        noun="camera raw file",
        default_output=Format.JPEG,
        is_attachment=True,
        optional_package="rawpy",
        decoding_milliseconds=100,
        sample=samples.DNG,
        is_written=False,
    ),
}
