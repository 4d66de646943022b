"""Which pictures may be freed: only those that a link could have made again. In doubt, a picture stays."""

from common.domain.processing import Processing
from common.domain.steps import Text


def is_repeatable(steps: Processing, *, has_face_models: bool) -> bool:
    """Whether every worker can carry out these steps. Hidden faces never count: a person may have checked them."""
    # Only the bundled font is known to be on every worker.
    needs_font = any(isinstance(step, Text) and (step.font or not step.text.isascii()) for step in steps.steps)
    return not (needs_font or steps.hides_faces or (steps.needs_faces and not has_face_models))
