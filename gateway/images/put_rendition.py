"""Point a name at other steps at once, as a PUT without `remake` does.

That leaves the image's content alone, unless the first name now hides something that the content shows.
"""

from collections.abc import Callable
from functools import partial
from typing import NamedTuple

from common.domain.images.focus_followers import text_for
from common.domain.images.hiding_content import has_to_follow
from common.domain.images.image import Image, Priority, Upload
from common.domain.images.rendition import Rendition
from common.domain.processings.processing import Processing
from common.domain.visibility.hiding import hiding_steps
from common.ports import Ports
from gateway.images.add_rendition import RenditionPolicy, add_named_rendition, publish_content
from gateway.images.check_watermarks import check_marks
from gateway.images.keep_page import on_own_page
from gateway.images.rendition_naming import put_name


class Put(NamedTuple):
    """The name's rendition, and the first rendition if that is being remade to hide the same."""

    rendition: Rendition
    content: Rendition | None = None


async def put_rendition(
    ports: Ports,
    upload: Upload,
    name: str,
    steps: Processing,
    priority: Priority,
    policy: RenditionPolicy,
    *,
    force: bool = False,
    check: Callable[[Image], None] = lambda _: None,
) -> Put:
    """Does what `add_named_rendition` does, and has the content hide what the first name does.

    One transaction checks the image, moves the name and queues the content's job. With `force`, the content or the path
    may lose a hiding step. `check` sees the locked image, and may refuse by raising.
    Also raises InvalidParameter, RemakePending and ResultNotReady.
    """
    steps = await on_own_page(ports, upload, name, steps)
    is_hiding = bool(hiding_steps(steps.canonical))
    if is_hiding and steps.marks:
        await _check_marks_of_content(ports, upload, name, steps)
    rule = partial(put_name, force=force)
    rendition = await add_named_rendition(ports, upload, name, steps, priority, policy, rule, check)
    content = await publish_content(ports, rendition, name, policy) if is_hiding else None
    return Put(rendition, content)


async def _check_marks_of_content(ports: Ports, upload: Upload, name: str, steps: Processing) -> None:
    """The content's job draws the watermarks again, even if the name gets a picture that is made already."""
    image = await ports.images.get(upload.id)
    if image and has_to_follow(image, name, text_for(image, steps)):
        await check_marks(ports, image.owner, [steps])
