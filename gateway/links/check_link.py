"""Check a link: whether it may be made, and later its signature and expiry.

Making one pins the copies that it shows.
"""

from functools import lru_cache

from common.domain.accounts.principal import Principal
from common.domain.delivery.link import (
    PREFIX,
    Link,
    is_signed,
    link_steps_text,
    parse_link_steps,
    processing_to_check,
    seconds_left,
    split_off_expiry,
)
from common.domain.images.focus_followers import steps_for
from common.domain.images.image import Image
from common.domain.processings.focus import check_has_point
from common.domain.processings.processing import Processing
from common.domain.visibility.viewers import LINK_MAKER, PUBLIC_LINK_MAKER, Standing, Viewed, view_of
from common.errors import ImageNotFound, InvalidLink
from common.ports import Ports
from common.ports.work_limits import WorkLimits
from gateway.images.add_rendition import (
    RenditionPolicy,
    check_models,
    check_with_marks,
    expected_bytes_of,
    shrink_unless_exact,
)
from gateway.images.check_page_areas import check_sent_areas
from gateway.images.check_watermarks import keep_marks
from gateway.images.copy_files import keep_original
from gateway.images.get_image import image_id_of
from gateway.links.auto_format import all_link_choices


def steps_of_link(image: Image, processing: str) -> str:
    """Returns a link's canonical text with the image's point in place of `fill:focus`. Raises InvalidProcessing."""
    steps, picks_format = parse_link_steps(processing)
    if not steps.follows_focus:
        return processing
    return link_steps_text(steps_for(image, steps), picks_format=picks_format)


async def check_link(
    ports: Ports,
    limits: WorkLimits,
    policy: RenditionPolicy,
    caller: Principal,
    image: Image,
    processing: str,
    *,
    is_preset: bool,
    is_private: bool = False,
) -> None:
    """Checks that a link's picture can be made.

    Raises InvalidProcessing if the picture can't be made, OriginalDeleted, ImageNotFound, and ImagePrivate unless the
    link `is_private`.

    `processing`: what `steps_of_link` returns. `is_preset`: the caller has asked for it by a preset's name.

    A stored picture needs no watermark or original any more, so it can still be linked after those were deleted.
    """
    view_of(LINK_MAKER if is_private else PUBLIC_LINK_MAKER, Standing.for_owner(image))
    steps, picks_format = parse_link_steps(processing)
    if not image.has_original:
        with limits.paid_by(caller.payer):
            if await _is_made(ports, policy, image, steps, picks_format=picks_format):
                return
    image.check_has_original()
    if not is_preset:
        await check_sent_areas(ports, limits, caller.payer, steps, image)
    steps = processing_to_check(steps, picks_format=picks_format)
    steps = shrink_unless_exact(steps, image, policy)
    check_models(steps, policy)
    expected_bytes_of(image, steps, policy)
    if steps.marks:
        with limits.paid_by(caller.payer):
            made = await ports.renditions.rendition(image.id, steps.canonical)
            if made is None or made.result is None:
                await check_with_marks(ports, image, steps, policy)
        async with limits.changes.slot(caller.payer):
            await keep_marks(ports, image.owner, [steps])
    if image.copy:
        async with limits.changes.slot(caller.payer):
            await keep_original(ports, image)
            if not await ports.keys.mark_linked(image.id):
                raise ImageNotFound


async def _is_made(
    ports: Ports, policy: RenditionPolicy, image: Image, steps: Processing, *, picks_format: bool
) -> bool:
    """Whether the link's picture is finished, in at least one of its formats."""
    candidates = all_link_choices(steps, Viewed.for_owner(image), policy) if picks_format else [steps]
    candidates += [shrink_unless_exact(each, image, policy) for each in candidates]
    for processing in dict.fromkeys(each.canonical for each in candidates):
        rendition = await ports.renditions.rendition(image.id, processing)
        if rendition and rendition.result:
            return True
    return False


@lru_cache(maxsize=512)
def verify_link(keys: tuple[bytes, ...], path: str) -> Link:
    """Checks the signature first, and raises InvalidLink.

    Then raises LinkExpired, InvalidProcessing or ImageNotFound.

    Only valid links are cached. They may expire later, so the caller has to check that again.
    """
    signature, slash, signed = path.removeprefix(PREFIX).partition("/")
    has_old_key = not is_signed(keys[:1], signature, slash + signed)
    if has_old_key and not is_signed(keys[1:], signature, slash + signed):
        raise InvalidLink("The link's signature is wrong. A link can't be changed; make another one instead.")
    given_id, _, steps = signed.partition("/")
    text, expires_at = split_off_expiry(steps)
    seconds_left(expires_at)
    # A picture that is stored needs no plugin.
    processing, picks_format = parse_link_steps(text, keeps_unknown=True)
    check_has_point(processing)
    return Link(image_id_of(given_id), processing, picks_format, expires_at, has_old_key)
