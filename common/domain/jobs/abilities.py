"""Names what one worker may have and another lack.

Workers compare these names in their reports, so they can't change.
"""

FONTS = "fonts"
FACE_MODELS = "the face models"
RESVG = "the package resvg"
PDFIUM = "the package pypdfium2"


def of_extra(name: str) -> str:
    return f"the extra {name}"


def of_plugin(step_name: str) -> str:
    return f"the plugin {step_name}"
