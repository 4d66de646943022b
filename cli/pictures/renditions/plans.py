"""What `renditions update`, `remake` and `remove` do to each image.

Each command has a plan, which turns an image into the tasks that it needs. `count_tasks` only counts a plan's tasks,
for --dry-run, and `carry_out` runs them. A task may wait long for its start, so it begins by reading its image again.

A rendition is a named picture that is made from an image's original. Making it again can uncover what the old picture
hid, for example if the new steps lack a `redact`. The plans skip such pictures, unless the user gives --force.

A name with `page:all` stands for all of its pages, and each page is a task. See page_tasks.py.
"""

from collections.abc import AsyncIterator, Callable, Iterator, Mapping
from dataclasses import dataclass, replace
from datetime import datetime
from functools import partial
from uuid import UUID

from cli.pictures.renditions.page_tasks import starting_together, steps_of_pages
from cli.pictures.renditions.report import FAILED_REPLACEMENT, ORIGINAL_DELETED, GroupCounts, Report
from cli.pictures.renditions.run_tasks import TaskRunner, in_background
from cli.pictures.renditions.selection import Selection
from cli.pictures.renditions.task import ImageChanged, Task
from common.domain.images.focus_followers import awaits_steps, text_for
from common.domain.images.image import Image, Priority
from common.domain.images.image_keys import is_failed_replacement
from common.domain.images.page_edits import page_views
from common.domain.images.page_names import is_page, pages_of
from common.domain.images.rendition import Rendition
from common.domain.images.step_losses import content_left_by, loss_from
from common.domain.processings.processing import Processing, parse
from common.domain.visibility.hiding import PARTS, rendition_hides
from common.domain.visibility.missed_areas import check_new_areas
from common.errors import InvalidParameter, InvalidProcessing, TooManyRenditions
from common.ports import Ports
from gateway.images.add_rendition import RenditionPolicy
from gateway.images.put_pages import PagesRequest, put_pages
from gateway.images.remake_rendition import free_pages, free_rendition, remake_rendition

# Yields an image's tasks, and counts in the report the pictures that need no task.
Plan = Callable[[Ports, Image, Report], Iterator[Task]]


@dataclass(frozen=True)
class Update:
    """The plan that gives every image the rendition `name` with these steps.

    Attributes:
        only_existing: Skip the images that don't have this name yet.
        force: Also replace a picture that would lose a redaction, a watermark, or its own crop, turn or page.
        is_preset: The steps are a preset's, so an area of theirs may miss a picture.
    """

    name: str
    steps: Processing
    policy: RenditionPolicy
    only_existing: bool = False
    force: bool = False
    is_preset: bool = False

    def __call__(self, ports: Ports, image: Image, report: Report) -> Iterator[Task]:
        if self.only_existing and not (self.name in image.named() or pages_of(self.name, image.names)):
            report.skipped.add("the image doesn't have this name")
            return
        try:
            pages = steps_of_pages(image, self.name, self.steps, self.policy)
        except (InvalidParameter, InvalidProcessing, TooManyRenditions) as refusal:
            report.add_failure(image, refusal.detail)
            return
        if not pages:
            yield from self._tasks(ports, image, report)
            return

        plans = {page: replace(self, name=page, steps=steps) for page, steps in pages.items()}
        views = page_views(image, pages)
        tasks = {page: task for page, plan in plans.items() for task in plan._tasks(ports, views[page], report)}
        wanted = {page: plans[page] for page in tasks}
        yield from starting_together(tasks, partial(self._start_pages, ports, image.id, wanted))

    def _tasks(self, ports: Ports, image: Image, report: Report) -> Iterator[Task]:
        old = image.named().get(self.name)
        if old is None and self.only_existing:
            report.skipped.add("the image doesn't have this name")
        elif old and self._is_done(image, old):
            report.unchanged += 1
        elif not image.has_original:
            report.skipped.add(ORIGINAL_DELETED)
        elif reason := self._reason_to_skip(image):
            _report_skip(report, image, self.name, reason)
        else:
            start = partial(self._start, ports, image.id)
            yield Task(image=image, old=old, name=self.name, processing=text_for(image, self.steps), start=start)

    def _is_done(self, image: Image, old: Rendition) -> bool:
        has_new_picture = old.result is not None and old.processing == old.next_steps(self.name)
        return has_new_picture and self._has_or_awaits_steps(image, old)

    def _has_or_awaits_steps(self, image: Image, old: Rendition) -> bool:
        """Returns whether the rendition has the new steps, or will have them when its job ends.

        That isn't enough if the name was once the image's first, and the image itself still shows the older picture
        (`content_left_by`). A remake must then replace that picture too.
        """
        return awaits_steps(image, self.name, self.steps) and not content_left_by(image, self.name)

    def _reason_to_skip(self, image: Image) -> str | None:
        """Returns what the image would lose with the new steps, unless the user accepts any loss."""
        return None if self.force else loss_from(image, self.name, self.steps)

    async def _start(self, ports: Ports, image_id: UUID) -> None:
        image = await ports.images.get(image_id)
        if image is None:
            raise ImageChanged
        if self._needs_remake(image):
            check = self._check_still_wanted
            await remake_rendition(ports, image, self.name, self.steps, Priority.LOW, self.policy, check)

    async def _start_pages(self, ports: Ports, image_id: UUID, plans: Mapping[str, Update]) -> None:
        def check_still_wanted(locked: Image) -> None:
            for page, view in page_views(locked, plans).items():
                plans[page]._check_still_wanted(view)

        image = await ports.images.get(image_id)
        if image is None:
            raise ImageChanged
        views = page_views(image, plans)
        pages = {page: plan.steps for page, plan in plans.items() if plan._needs_remake(views[page])}
        if pages:
            request = PagesRequest(
                pages=pages, priority=Priority.LOW, policy=self.policy, remake=True, check=check_still_wanted
            )
            await put_pages(ports, image, request)

    def _needs_remake(self, image: Image) -> bool:
        """Returns whether nobody has asked for the steps meanwhile. Raises ImageChanged and InvalidProcessing."""
        self._check_still_wanted(image)
        old = image.named().get(self.name)
        if old and not old.failure and self._has_or_awaits_steps(image, old):
            return False
        if not self.is_preset:
            check_new_areas(self.steps, image)
        return True

    def _check_still_wanted(self, image: Image) -> None:
        """Checks that the plan still applies to the image.

        Raises ImageChanged if the plan would skip it now, as when its owner has just redacted the picture.
        """
        has_lost_name = self.only_existing and self.name not in image.named()
        if is_failed_replacement(image) or has_lost_name or self._reason_to_skip(image):
            raise ImageChanged


@dataclass(frozen=True)
class RemakeAll:
    """The plan that makes pictures again, each with its own steps.

    Attributes:
        name: The rendition to remake, or None for all renditions.
        force: Also remake pictures with redact:faces, and pictures that would lose something.
    """

    name: str | None
    made_before: datetime
    policy: RenditionPolicy
    force: bool = False

    def __call__(self, ports: Ports, image: Image, report: Report) -> Iterator[Task]:
        renditions = self._renditions(image)
        views = page_views(image, [name for name, old in renditions.items() if is_page(name, old.processing)])
        for name, old in renditions.items():
            if name not in views:
                yield from self._tasks(ports, image, name, old, report)

        tasks = {
            page: task
            for page, view in views.items()
            for task in self._tasks(ports, view, page, renditions[page], report)
        }
        planned = {page: renditions[page] for page in tasks}
        yield from starting_together(tasks, partial(self._start_pages, ports, image.id, planned))

    def _tasks(self, ports: Ports, image: Image, name: str, old: Rendition, report: Report) -> Iterator[Task]:
        if old.result is None:
            report.skipped.add("it has no picture yet, or has failed")
        elif old.made_at and old.made_at >= self.made_before:
            report.unchanged += 1
        elif not image.has_original:
            report.skipped.add(ORIGINAL_DELETED)
        elif reason := self._reason_to_skip(image, name, old):
            _report_skip(report, image, name, reason)
        else:
            start = partial(self._start, ports, image.id, name, old)
            yield Task(image=image, old=old, name=name, processing=old.next_steps(name), start=start)

    def _renditions(self, image: Image) -> dict[str, Rendition]:
        """Returns the renditions to remake, with their names. A rendition with several names is returned once."""
        names = {self.name, *pages_of(self.name, image.names)} if self.name else image.named().keys()
        by_id = {}
        for name, rendition in image.named().items():
            if name in names:
                by_id[rendition.id] = (name, rendition)
        return dict(by_id.values())

    def _reason_to_skip(self, image: Image, name: str, old: Rendition) -> str | None:
        """Returns why a remake could show more than the old picture does, unless the user accepts that."""
        if self.force:
            return None
        if parse(old.processing, keeps_unknown=True).hides_faces:
            return "it has redact:faces"  # the detector may miss a face that it found before
        return loss_from(image, name, parse(old.next_steps(name), keeps_unknown=True))

    async def _start(self, ports: Ports, image_id: UUID, name: str, old: Rendition) -> None:
        """Queues the remake, unless somebody has changed the rendition meanwhile. A remake would undo that change."""
        image = await ports.images.get(image_id)
        if image is None:
            return
        if _is_as_planned(name, old, image.named()):
            await remake_rendition(ports, image, name, None, Priority.LOW, self.policy)

    async def _start_pages(self, ports: Ports, image_id: UUID, planned: Mapping[str, Rendition]) -> None:
        image = await ports.images.get(image_id)
        if image is None:
            return
        current = image.named()
        pages = dict.fromkeys(page for page, old in planned.items() if _is_as_planned(page, old, current))
        if pages:
            await put_pages(
                ports, image, PagesRequest(pages=pages, priority=Priority.LOW, policy=self.policy, remake=True)
            )


def _is_as_planned(name: str, old: Rendition, renditions: Mapping[str, Rendition]) -> bool:
    current = renditions.get(name)
    return current is not None and current.result == old.result and not current.is_remaking(name)


@dataclass(frozen=True)
class Remove:
    """The plan that removes the rendition `name` from every image, and frees its picture.

    Attributes:
        force: Also remove a rendition that hides an area or faces, which the image's links must then hide no longer.
    """

    name: str
    policy: RenditionPolicy
    force: bool = False

    def __call__(self, ports: Ports, image: Image, report: Report) -> Iterator[Task]:
        views = page_views(image, pages_of(self.name, image.names))
        if not views:
            yield from self._tasks(ports, image, report)
            return
        tasks = {
            page: task for page, view in views.items() for task in replace(self, name=page)._tasks(ports, view, report)
        }
        yield from starting_together(
            tasks, partial(free_pages, ports, image.id, list(tasks), self.policy, force=self.force)
        )

    def _tasks(self, ports: Ports, image: Image, report: Report) -> Iterator[Task]:
        renditions = image.named()
        old = renditions.get(self.name)
        if old is None:
            report.unchanged += 1
        elif old.is_first and self.name == next(iter(renditions)):
            report.skipped.add("it is the image's first rendition")
        elif rendition_hides(old) & PARTS and not self.force:
            _report_skip(report, image, self.name, "it hides an area or faces")
        else:
            start = partial(free_rendition, ports, image, self.name, self.policy, force=self.force)
            yield Task(image=image, old=old, start=start)


async def count_tasks(ports: Ports, plan: Plan, selection: Selection, report: Report) -> GroupCounts:
    """Counts the pictures that the plan would change, by their present steps."""
    groups = GroupCounts()
    async for page in _task_pages(ports, plan, selection, report):
        for task in page:
            groups.add(task.old.processing if task.old else "(new)", task.old_bytes)
    return groups


async def carry_out(ports: Ports, plan: Plan, selection: Selection, report: Report) -> None:
    """Runs the plan's tasks. Their total is counted in the background, so that the work can begin at once."""

    async def count() -> None:
        silent = Report(print_finding=lambda _: None, print_progress=lambda _: None)
        report.total = len(await count_tasks(ports, plan, selection, silent))

    async with in_background(count()):
        await TaskRunner(ports, report).run(_task_pages(ports, plan, selection, report))


async def _task_pages(ports: Ports, plan: Plan, selection: Selection, report: Report) -> AsyncIterator[list[Task]]:
    """Yields the plan's tasks for each page of the selected images."""
    async for page in selection.used_pages(ports, report.retry):
        report.selected += len(page)
        images = []
        for image in page:
            if is_failed_replacement(image):
                report.skipped.add(FAILED_REPLACEMENT)
            else:
                images.append(image)
        yield [task for image in images for task in plan(ports, image, report)]


def _report_skip(report: Report, image: Image, name: str, reason: str) -> None:
    report.skipped.add(f"{reason}; --force includes it")
    report.print_about(image, f"{name} is skipped, because {reason}")
