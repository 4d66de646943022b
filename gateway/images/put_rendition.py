"""Point a name at other steps at once, as a PUT without `remake` does.

That leaves the image's content alone, unless the first name now hides something that the content shows.
"""

from functools import partial
from typing import NamedTuple

from common.domain.images.focus_followers import steps_for
from common.domain.images.hiding_content import check_can_follow_now, check_uncovers_nothing, request_hiding_content
from common.domain.images.image import Priority, Upload
from common.domain.images.rendition import Rendition
from common.domain.processings.processing import Processing
from common.domain.visibility.hiding import hiding_steps
from common.ports import Ports
from common.usecases.publish_job import publish
from gateway.images.add_rendition import RenditionPolicy, add_named_rendition, shrink_unless_exact
from gateway.images.remake_rendition import edit_image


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
) -> Put:
    """Does what `add_named_rendition` does, and has the content hide what the first name does.

    After a crash between the two, the same request does the rest. With `force`, the content may lose a hiding step.
    Also raises InvalidParameter, RemakePending and ResultNotReady.
    """
    if not hiding_steps(steps.canonical):
        return Put(await add_named_rendition(ports, upload, name, steps, priority, policy))

    # A cached image may have the steps from before the last remake.
    if image := await ports.images.get(upload.id):
        fitted = steps_for(image, shrink_unless_exact(steps, image, policy)).canonical
        check_can_follow_now(image, name, fitted)
        if not force:
            check_uncovers_nothing(image, name, fitted)
    rendition = await add_named_rendition(ports, upload, name, steps, priority, policy)

    edit = await edit_image(ports, upload.id, partial(request_hiding_content, name=name, priority=priority))
    if edit.queued:
        await publish(ports, edit.queued, policy.stale_after)
    is_following = edit.is_content(name) and edit.first.awaits_new_steps and edit.first.is_remaking(name)
    return Put(edit.named(name) or rendition, edit.first if is_following else None)
