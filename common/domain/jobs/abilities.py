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


# A worker takes a step that it doesn't know for a plugin's, and passes the job to a worker that reports that plugin.
# So a worker reports the built-in steps that the last release lacks in that way too.
NEW_STEPS = tuple(f"{of_plugin(name)} (built in)" for name in ("dpi", "whiten"))
