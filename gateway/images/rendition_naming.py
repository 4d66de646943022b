"""Points a name at a rendition, with all that a request must check and queue beside that.

common/domain/images/remake.py explains the terms.

Each function runs in the transaction that stores the rendition. So a request that one of them refuses changes nothing.
"""

from collections.abc import Callable
from dataclasses import dataclass

from common.domain.images.all_pages import check_page_count, check_stands_for_no_pages
from common.domain.images.focus_followers import catch_up_with_focus
from common.domain.images.hiding_content import check_can_follow_now, check_uncovers_nothing, request_hiding_content
from common.domain.images.image import Image
from common.domain.images.image_edit import ImageEdit, cancel_remake_of, give_name
from common.domain.images.page_names import count_pages, is_page
from common.domain.images.remake import request_content
from common.domain.images.rendition import Priority, Rendition
from common.domain.visibility.bound_by_names import uncovered_by_names, uncovered_on_page
from common.errors import InvalidParameter


@dataclass(frozen=True, slots=True, kw_only=True)
class Naming:
    """A request for a name.

    Attributes:
        focus_steps: The steps with `fill:focus`, if the name is to follow the focus.
        check: Sees the locked image before the name moves, and may refuse by raising.
    """

    name: str
    priority: Priority
    max_renditions: int
    max_pages: int
    focus_steps: str | None
    check: Callable[[Image], None]


NamingRule = Callable[[Naming, ImageEdit, Rendition], None]


def move_name(naming: Naming, edit: ImageEdit, rendition: Rendition) -> None:
    """Moves only the name. Raises what `give_name` does, and InvalidParameter if it stands for pages."""
    check_stands_for_no_pages(naming.name, edit.names, edit.upload.pages)
    if is_page(naming.name, rendition.processing) and not is_page(naming.name, edit.names.get(naming.name, "")):
        check_page_count(count_pages(edit.names) + 1, naming.max_pages)
    give_name(edit, naming.name, rendition, naming.max_renditions)
    edit.set_follower(naming.name, naming.focus_steps)
    catch_up_with_focus(edit, naming.name)


def put_name(naming: Naming, edit: ImageEdit, rendition: Rendition, *, force: bool = False) -> None:
    """Moves the name as a plain PUT does, and has the content hide what the first name does.

    With `force`, the content or the path may lose a hiding step.
    Also raises InvalidParameter and ResultNotReady.
    """
    before = edit.image
    naming.check(before)
    move_name(naming, edit, rendition)
    if not force:
        _check_page_stays_covered(before, naming.name, edit.names[naming.name])
        _check_path_stays_covered(before, edit.image)
        check_uncovers_nothing(edit.image, naming.name, edit.names[naming.name])
    request_hiding_content(edit, naming.name, naming.priority)


def remake_name(naming: Naming, edit: ImageEdit, rendition: Rendition) -> None:
    """Moves a name that has no picture to remake, and has the content follow the first name, whatever it hides.

    Also raises ResultNotReady.
    """
    naming.check(edit.image)
    cancel_remake_of(edit, naming.name)
    move_name(naming, edit, rendition)
    remake_content(edit, naming.name, naming.priority)


def remake_content(edit: ImageEdit, name: str, priority: Priority) -> None:
    """Has the content follow the name, if that is the first one. Raises RemakePending and ResultNotReady."""
    named = edit.named(name)
    if named and edit.is_content(name) and not named.is_remaking(name):
        check_can_follow_now(edit.image, name, named.processing)
        request_content(edit, name, priority)


def _check_page_stays_covered(before: Image, name: str, steps: str) -> None:
    if lost := uncovered_on_page(before, name, steps):
        raise InvalidParameter(
            "processing",
            f"{name} hides something with {lost.canonical}, and your steps would show it. "
            'Keep that step and those before it, or send "remake": true to drop it',
            code="shows-hidden",
        )


def _check_path_stays_covered(before: Image, after: Image) -> None:
    if lost := uncovered_by_names(before, after):
        raise InvalidParameter(
            "processing",
            f"this rendition hides something with {lost.canonical}, also in the image's placeholder and at its path, "
            'and your steps would show it. Keep that step and those before it, or send "remake": true to drop it',
            code="shows-hidden",
        )
