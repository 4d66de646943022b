"""Give a stored image many pages, or remake them, in one transaction.

Each page is treated as a PUT of its own name would treat it. If one is refused, none changes.
"""

from collections.abc import Callable, Mapping
from dataclasses import dataclass, replace
from functools import partial
from uuid import UUID

from common.domain.images.all_pages import check_page_count, name_taken
from common.domain.images.image import Image, Priority
from common.domain.images.image_edit import ImageEdit
from common.domain.images.page_edits import edit_each_page
from common.domain.images.page_names import count_pages, is_page
from common.domain.images.remake import restart
from common.domain.images.rendition import AskedBy, Rendition
from common.domain.processings.processing import Processing, parse
from common.domain.steps import Hidden
from common.domain.visibility.hiding import hidden_by, hiding_steps
from common.errors import ImageTrashed, RemakePending, TooManyRenditions
from common.ports import Ports
from common.usecases.announce import notify
from common.usecases.fetch_file import matches_checksum
from common.usecases.free_results import has_whole_marks
from common.usecases.publish_job import publish
from gateway.images.add_rendition import RenditionPolicy, check_with_marks, follower_steps, further_rendition
from gateway.images.check_watermarks import keep_marks
from gateway.images.copy_files import keep_original
from gateway.images.remake_rendition import edit_image, own_steps_in, queue_remake
from gateway.images.rendition_naming import Naming, NamingRule, put_name, remake_name
from gateway.images.rendition_room import RoomRequest, free_oldest


@dataclass(frozen=True, slots=True, kw_only=True)
class PagesRequest:
    """A request for some or all pages of an image.

    Attributes:
        pages: The steps of each page, by its name. None keeps a page's own steps, which only a remake can do.
        remake: The pages are made again, and keep their old pictures until then.
        force: As for `put_rendition`.
        check: Sees the locked image, and may refuse by raising.
    """

    pages: Mapping[str, Processing | None]
    priority: Priority
    policy: RenditionPolicy
    remake: bool = False
    force: bool = False
    check: Callable[[Image], None] = lambda _: None


async def put_pages(ports: Ports, image: Image, request: PagesRequest) -> Image:
    """Stores the pages and queues their jobs. Returns the image as it is then. `image` must not be abridged.

    Raises what `put_rendition` and `remake_rendition` do, and InvalidParameter if another rendition has a page's name.
    """
    if image.is_trashed:
        raise ImageTrashed
    policy = request.policy
    checked_marks = await _check_marks(ports, image, request)
    await keep_original(ports, image)
    room = await _room_request(ports, image, request)
    quota = await ports.quotas.quota_of(image.owner, policy.max_stored_bytes)

    def decide(edit: ImageEdit) -> None:
        if edit.upload.is_trashed:
            raise ImageTrashed
        request.check(edit.image)
        _check_names(edit.names, request)
        allowed_count = max(edit.rendition_count, policy.max_renditions)
        edit_each_page(edit, request.pages, partial(_change_page, request, checked_marks))
        free_oldest(edit, edit.rendition_count - allowed_count, room)
        _check_room_for_hidden_faces(edit, allowed_count)

    edit = await edit_image(ports, image.id, decide, quota)
    # Only the first job has a turn. Its worker claims a few pages, and wakes other workers for the next ones.
    for job in edit.all_queued[:1]:
        await publish(ports, job, policy.stale_after)
    await notify(ports, image.id)  # gateways remember what a path must hide, and the names may have changed that
    return edit.image


async def _check_marks(ports: Ports, image: Image, request: PagesRequest) -> set[frozenset[UUID]]:
    """Checks and keeps the pages' watermarks, once for all pages that draw the same. Returns those sets of ids."""
    named = image.named()
    samples: dict[frozenset[UUID], Processing] = {frozenset(): Processing()}
    for name, steps in request.pages.items():
        if steps or name in named:
            sample = steps or parse(named[name].next_steps(name))
            samples.setdefault(frozenset(sample.marks), sample)
    for steps in samples.values():
        if steps.marks:
            await check_with_marks(ports, image, steps, request.policy)
            await keep_marks(ports, image.owner, [steps])
    return set(samples)


async def _room_request(ports: Ports, image: Image, request: PagesRequest) -> RoomRequest | None:
    """Returns the terms on which pictures give way, if the request may leave old pictures without a name."""
    policy = request.policy
    named = image.named()
    for name, steps in request.pages.items():
        old = named.get(name)
        if old is None or steps is None or (request.remake and old.result):
            continue
        new = further_rendition(image, steps, policy, request.priority, AskedBy.NAME).rendition
        if new.processing != old.processing:
            return RoomRequest(
                rendition=new,
                name=None,
                max_renditions=policy.max_renditions,
                current_limits=policy,
                has_face_models=bool(policy.has_face_models and policy.has_face_models()),
                has_intact_files=await matches_checksum(ports, image) and await has_whole_marks(ports, new),
            )
    return None


def _check_names(names: Mapping[str, str], request: PagesRequest) -> None:
    """Checks that no other rendition has the pages' names, and that the image may have so many pages."""
    for page in request.pages:
        if page in names and not is_page(page, names[page]):
            raise name_taken(page.rpartition("-")[0], page)
    if new_count := len(request.pages.keys() - names.keys()):
        check_page_count(count_pages(names) + new_count, request.policy.max_pages)


def _change_page(request: PagesRequest, checked_marks: set[frozenset[UUID]], part: ImageEdit, name: str) -> None:
    asked = request.pages[name]
    steps = asked or own_steps_in(part.image, name)
    if frozenset(steps.marks) not in checked_marks:  # somebody has changed the page just now
        raise RemakePending
    if not request.remake:
        _name_page(request, part, name, steps, partial(put_name, force=request.force))
        return

    job = further_rendition(part.upload, steps, request.policy, request.priority, AskedBy.NAME)
    queue_remake(part, name, steps, job, request.policy, keeps_steps=asked is None)
    named = part.named(name)
    has_remake = named and (part.queued or named.remake)
    if not has_remake:
        _name_page(request, part, name, steps, remake_name)


def _name_page(request: PagesRequest, part: ImageEdit, name: str, steps: Processing, rule: NamingRule) -> None:
    """Finds, retries or adds the rendition with these steps, and points the page's name at it."""
    policy = request.policy
    wanted = further_rendition(part.upload, steps, policy, request.priority, AskedBy.NAME).rendition
    is_queued = _queue_unless_present(part, wanted, request.priority)
    naming = Naming(
        name=name,
        priority=request.priority,
        max_renditions=policy.max_renditions,
        max_pages=policy.max_pages,
        focus_steps=follower_steps(part.upload, steps, policy),
        check=lambda _: None,
    )
    rule(naming, part, part.with_processing(wanted.processing) or wanted)
    if is_queued:
        part.more_bytes += wanted.expected_bytes


def _queue_unless_present(part: ImageEdit, wanted: Rendition, priority: Priority) -> bool:
    """Queues a job for the rendition if the image lacks it, or if it has failed. Returns whether it has done so."""
    present = part.with_processing(wanted.processing)
    if present is None:
        part.add_job(wanted, priority)
    elif part.jobs[present.id].may_be_retried(part.now):
        restart(part, replace(present, expected_bytes=wanted.expected_bytes), present.processing)
    else:
        return False
    return True


def _check_room_for_hidden_faces(edit: ImageEdit, allowed_count: int) -> None:
    """Raises TooManyRenditions if the image can't keep the old pictures that hide faces. They stay for their links."""
    remade = [job.rendition for job in edit.all_queued if job.rendition.awaits_new_steps]
    staying = sum(Hidden.FACES in hidden_by(hiding_steps(each.processing)) for each in remade)
    if staying and edit.rendition_count + staying > allowed_count:
        raise TooManyRenditions(
            "The old pictures of pages that hide faces must stay, and the image has no room for them. "
            "Delete the pages first, or upload the file again."
        )
