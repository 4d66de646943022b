"""An upload that asks for no rendition has no job, except for a replacement's check."""

from dataclasses import replace
from types import SimpleNamespace

from cli.pictures.failed.find_jobs import find_jobs
from cli.pictures.failed.format_jobs import to_json
from common.domain.images.image import Image
from common.domain.images.image_edit import delete_name
from common.domain.images.rendition import AskedBy, ImageStatus
from common.domain.jobs.job import Check
from tests.support.rows.builders import job, rendition_of
from tests.support.rows.image_stores import HOUR, RESULT


async def original(images, *, asks_to_replace=False, **changes):
    like = job(**changes)
    new = Image.new(like.original, {}, like.priority, like.created_at)
    return (await images.add(new, HOUR, asks_to_replace=asks_to_replace)).image


async def test_it_is_completed_and_has_an_upload_but_no_job(images):
    new = await original(images)

    assert (new.status, new.version, new.completed_at) == (ImageStatus.COMPLETED, 1, new.created_at)
    assert await images.get(new.id) == new
    assert (await images.upload(new.id)).sha256 == new.sha256
    assert (await images.job(new.id), await images.all_jobs([new.id])) == (None, [])
    assert [(row.id, row.job, row.is_final) for row in await images.scan(None, 9)] == [(new.id, None, True)]


async def test_a_replacement_has_a_check_that_readers_do_not_see(images):
    await original(images, key="a.jpg")
    new = await original(images, key="a.jpg", sha256="1" * 64, asks_to_replace=True)
    assert (new.status, new.version, new.renditions) == (ImageStatus.UPLOADED, 1, ())

    check = await images.claim(new.id, HOUR)
    assert check.task == Check()
    await images.complete(check.id, check.fence, replace(RESULT, color="#102030", thumbhash="abcd"))

    done = await images.get(new.id)
    assert (done.key, done.renditions, done.kept_placeholder) == ("a.jpg", (), ("#102030", "abcd"))


async def test_names_change_on_the_upload_and_its_version_never_goes_back(images):
    new = await original(images)
    further = await images.add_rendition(rendition_of(new, "flip", asked_by=AskedBy.NAME), "small", HOUR, 9)
    named = await images.get(new.id)
    assert await images.upload(further.id) is None
    assert [each.original.names for each in await images.all_jobs([new.id])] == [{"small": "flip"}]

    edit = await images.edit(new.id, lambda edit: delete_name(edit, "small", "flip"))

    assert (list(edit.before), edit.jobs, edit.upload.names) == ([further.id], {}, {})
    assert edit.image == await images.get(new.id)
    assert new.version < named.version < edit.image.version


async def test_failed_show_composes_its_entry(images):
    new = await original(images)

    shown = to_json(*await find_jobs(SimpleNamespace(images=images), new.id))

    assert all(part in shown for part in ('"processing": "none"', '"status": "completed"', '"version": 1'))
