"""Applies the rules for one name to many pages, in a time that grows no faster than their number.

Those rules search all of an image's names and renditions. So each page gets a *part* of the image: its own name and
renditions, and the first ones, which the image's content depends on. page_names.py says what a page is.
"""

from collections import defaultdict
from collections.abc import Callable, Collection, Mapping
from dataclasses import replace
from uuid import UUID

from common.domain.images.image import Image
from common.domain.images.image_edit import ImageEdit
from common.domain.images.page_names import number_of, page_in
from common.domain.visibility.hiding import PARTS, rendition_hides


def edit_each_page(edit: ImageEdit, pages: Collection[str], decide: Callable[[ImageEdit, str], object]) -> None:
    """Calls `decide` with each page's part and name, and takes the changes into the edit.

    A part doesn't know how many renditions and pages the image has, so the caller checks those limits.
    """
    upload = edit.upload
    names = dict(edit.names)
    followers = dict(upload.followers)
    index = _PartIndex(edit)

    for page in pages:
        job_ids, part_names = index.part_of(page)
        part = edit.part(job_ids, _only(names, part_names), _only(followers, part_names))
        names_before = part.names
        decide(part, page)
        edit.absorb(part)
        index.follow_first_name(part)
        _apply_changes(names, names_before, part.names)
        _apply_changes(followers, part.upload_before.followers, part.upload.followers)

    if edit.upload is not upload:
        edit.upload = replace(edit.upload, names=names, followers=followers)


class _PartIndex:
    """Finds the jobs and the names that concern a page."""

    def __init__(self, edit: ImageEdit) -> None:
        self._positions = {name: position for position, name in enumerate(edit.names)}
        names_by_processing = defaultdict(list)
        for name, processing in edit.names.items():
            names_by_processing[processing].append(name)

        self._first_name = first_name = edit.first_name
        self._names_by_job: dict[UUID, list[str]] = {}
        self._first_jobs: list[UUID] = []
        self._jobs_by_page: dict[int | None, list[UUID]] = defaultdict(list)
        self._jobs_by_remade_name: dict[str | None, list[UUID]] = defaultdict(list)
        for job in edit.jobs.values():
            rendition = job.rendition
            self._names_by_job[job.id] = names_by_processing[rendition.processing]
            self._jobs_by_page[page_in(rendition.processing)].append(job.id)
            if rendition.remake:
                self._jobs_by_remade_name[rendition.remake.name].append(job.id)
            if rendition.is_first or first_name in self._names_by_job[job.id]:
                self._first_jobs.append(job.id)

    def follow_first_name(self, part: ImageEdit) -> None:
        """Gives later parts the rendition to which the first name has moved, or their page would seem the first."""
        name = self._first_name
        if name and (rendition := part.named(name)) and rendition.id not in self._first_jobs:
            self._first_jobs.append(rendition.id)
            self._names_by_job.setdefault(rendition.id, [name])

    def part_of(self, page: str) -> tuple[list[UUID], list[str]]:
        """Returns the ids of the part's jobs, and its names in the image's order."""
        job_ids = [*self._first_jobs, *self._jobs_by_page[number_of(page)], *self._jobs_by_remade_name[page]]
        names = {name for job_id in job_ids for name in self._names_by_job[job_id]}
        return job_ids, sorted(names, key=self._positions.__getitem__)


def _only(values: Mapping[str, str], names: Collection[str]) -> dict[str, str]:
    return {name: values[name] for name in names if name in values}


def _apply_changes(whole: dict[str, str], before: Mapping[str, str], after: Mapping[str, str]) -> None:
    for name in before.keys() - after.keys():
        del whole[name]
    whole.update(after)


def page_views(image: Image, pages: Collection[str]) -> dict[str, Image]:
    """Returns for each page a part of the image, for the rules that only read it.

    A part also has one of the renditions that hide an area or faces, because a new name could show those.
    """
    named = image.named()
    first_names = list(named)[:1]
    shared = [image.first] if image.first else []
    shared += [named[name] for name in first_names]
    shared += [each for each in image.renditions if rendition_hides(each) & PARTS][:1]

    views = {}
    for page in pages:
        own = {name: named[name] for name in [*first_names, page] if name in named}
        renditions = {each.id: each for each in [*shared, *own.values()]}
        names = {name: each.processing for name, each in own.items()}
        views[page] = replace(image, names=names, renditions=tuple(renditions.values()))
    return views
