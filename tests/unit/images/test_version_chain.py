"""Which of a key's replaced images are an image's earlier versions."""

from dataclasses import replace

from common.domain.images.key_state import Superseded
from common.domain.images.version_chain import earlier_versions
from tests.support.rows.builders import job

KEY = "people/42.jpg"


def chain(length):
    """Returns the versions of one picture, the newest last. Each has replaced the one before it."""
    versions = [replace(job().original, key_state=Superseded(KEY))]
    while len(versions) < length:
        versions.append(replace(job().original, key_state=Superseded(KEY), replaces=versions[-1].id))
    return versions


def test_an_image_gets_no_version_of_another_picture_that_had_its_key():
    *own, image = chain(2)
    *foreign, other = chain(4)

    found = earlier_versions(image, replaced=[*own, *foreign], others=[other])

    assert found == {each.id for each in own}
