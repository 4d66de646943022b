"""What holds for each field of `Labels`. A failure names the place that a new label still needs."""

import inspect
import json
import re
from pathlib import Path
from uuid import UUID

import pytest

from common.adapters.sql.images.conversions import label_columns
from common.adapters.sql.images.tables import IMAGES
from common.domain.images.change import Change
from common.domain.images.image import Retention
from common.domain.images.labels import LABEL_NAMES, Labels
from common.resources import ImageResource
from gateway.images.routes.image import ImageChange
from gateway.requests.options import OptionsRequest
from gateway.requests.uploads import FIELDS
from image_processor_client import AsyncClient, resources, uploads
from tests.contract.keyed_images import COPY, add, end, replacing
from tests.support.api.gateway import ALICE, PICTURE, slug

# A value of each label, as in JSON.
EXAMPLES = {
    "tags": ["red"],
    "metadata": {"alt": "A shoe"},
    "focus": [0.25, 0.75],
    "public_from": "2020-01-31T17:00:00Z",
    "public_until": "2090-01-31T17:00:00Z",
    "private": True,
}
# A value of each label that has the right type, and that its check refuses.
INVALID = {
    "tags": ["line\nbreak"],
    "metadata": {"alt": "x" * 5000},
    "focus": [2, 2],
    "public_from": "2020-01-31T17:00:00",
    "public_until": "2090-01-31",
    "private": "perhaps",
}
# Only a change can set the focus.
UPLOADED = [name for name in LABEL_NAMES if name != "focus"]
TYPESCRIPT = Path(__file__).parents[2] / "client/js/index.d.ts"


def form_field(name):
    return "tag" if name == "tags" else name


def form_with(name, values=EXAMPLES):
    value = values[name]
    return {form_field(name): json.dumps(value) if isinstance(value, dict) else value}


def typescript_words(declaration):
    """Returns the words from a declaration's beginning to the next empty line."""
    _, _, rest = TYPESCRIPT.read_text().partition(f"export {declaration} ")
    return re.findall(r"\w+", rest.partition("\n\n")[0])


async def patch(world, image_id, name, value):
    response = await world.http.patch(f"/api/v1/images/{image_id}", json={name: value}, headers=ALICE)
    assert response.status_code == 200, response.text


async def shown(world, image_id, name):
    """Returns the label as the store has it, past the cache."""
    image = await world.images.get(image_id)
    return ImageResource.of(image, None, Retention()).model_dump(mode="json")[name]


@pytest.mark.parametrize("name", LABEL_NAMES)
def test_a_label_is_named_wherever_it_must_be(name):
    places = {
        "EXAMPLES in tests/contract/test_every_label.py": EXAMPLES,
        "INVALID in tests/contract/test_every_label.py": INVALID,
        "ImageResource in common/resources.py": ImageResource.model_fields,
        "ImageChange in gateway/images/routes/image.py": ImageChange.model_fields,
        "Image in client/image_processor_client/resources.py": resources.Image.__annotations__,
        "`update` in client/image_processor_client/images.py": inspect.signature(AsyncClient.update).parameters,
        "Image in client/js/index.d.ts": typescript_words("interface Image"),
        "Changes in client/js/index.d.ts": typescript_words("type Changes"),
    }
    if name in UPLOADED:
        places |= {
            "OptionsRequest in gateway/requests/options.py": OptionsRequest.model_fields,
            "UploadOptions in client/image_processor_client/uploads.py": uploads.UploadOptions.__annotations__,
            "`upload` in client/image_processor_client/uploads.py": inspect.signature(AsyncClient.upload).parameters,
            "UploadOptions in client/js/index.d.ts": typescript_words("interface Terms"),
        }
    missing = [place for place, names in places.items() if name not in names]
    if name in UPLOADED and form_field(name) not in FIELDS.texts:
        missing.append("FIELDS in gateway/requests/uploads.py")
    assert not missing, f"Add the label `{name}` to:\n" + "\n".join(missing)


def test_each_label_has_a_column():
    missing = [name for name in label_columns(Labels()) if name not in IMAGES.c]
    assert not missing, f"Add {missing} to ImageRow in common/adapters/sql/images/tables.py, with a migration"


@pytest.mark.parametrize("images", ["sqlite"], indirect=True)
async def test_each_field_of_the_form_is_documented(world):
    upload = world.app.openapi()["paths"]["/api/v1/images"]["post"]
    documented = upload["requestBody"]["content"]["multipart/form-data"]["schema"]["properties"]
    missing = [name for name in FIELDS.texts if name not in documented]
    assert not missing, f"Add {missing} to `_form_documentation` in gateway/uploads/routes.py"


@pytest.mark.parametrize("name", LABEL_NAMES)
async def test_a_change_sets_keeps_and_removes_a_label(world, name):
    image_id = await world.uploaded(processing="none")

    await patch(world, image_id, name, EXAMPLES[name])
    await patch(world, image_id, "filename", "other.jpg")
    assert await shown(world, image_id, name) == EXAMPLES[name], "See `_change_of` in gateway/images/routes/image.py"

    await patch(world, image_id, name, False if EXAMPLES[name] is True else None)
    assert not await shown(world, image_id, name)


@pytest.mark.parametrize("name", UPLOADED)
async def test_a_form_sets_a_label_and_a_repeat_needs_it_too(world, name):
    world.http.headers["Idempotency-Key"] = "once"
    image_id = await world.uploaded(processing="none", **form_with(name))

    assert await shown(world, image_id, name) == EXAMPLES[name], "See `options_of` in gateway/requests/uploads.py"
    assert slug(await world.upload(processing="none")) == (409, "idempotency-mismatch")


@pytest.mark.parametrize("name", UPLOADED)
async def test_a_ticket_sets_a_label(world, name):
    options = {"processing": "none", name: EXAMPLES[name]}
    ticket = (await world.http.post("/api/v1/tickets", json=options, headers=ALICE)).raise_for_status().json()
    response = await world.http.post(ticket["url"], files={"image": ("cat.jpg", PICTURE)})
    image_id = UUID(response.raise_for_status().json()["id"])

    assert await shown(world, image_id, name) == EXAMPLES[name], "See `checked` in gateway/requests/options.py"


@pytest.mark.parametrize("images", ["sqlite"], indirect=True)
@pytest.mark.parametrize("name", LABEL_NAMES)
async def test_every_request_checks_a_label(world, name):
    image_id = await world.uploaded(processing="none")
    wrong = {name: INVALID[name]}

    responses = {"_change_of": await world.http.patch(f"/api/v1/images/{image_id}", json=wrong, headers=ALICE)}
    if name in UPLOADED:
        responses["options_of"] = await world.upload(processing="none", **form_with(name, INVALID))
        responses["OptionsRequest.checked"] = await world.http.post("/api/v1/tickets", json=wrong, headers=ALICE)

    unchecked = [function for function, response in responses.items() if response.status_code != 422]
    assert not unchecked, f"Call the check of `{name}` in {unchecked}"


@pytest.mark.parametrize("images", ["sqlite"], indirect=True)
@pytest.mark.parametrize("name", LABEL_NAMES)
async def test_the_python_client_sends_a_label(world, name):
    label = {name: EXAMPLES[name]}
    client = AsyncClient("http://localhost", lambda: ALICE["Authorization"].split()[1], http=world.http)

    changed = await client.update(str(await world.uploaded(processing="none")), **label)
    assert changed[name] == EXAMPLES[name], "Put it into the request of `update`"

    if name in UPLOADED:
        uploaded = await client.upload(PICTURE, processing="none", **label)
        assert uploaded[name] == EXAMPLES[name], "Put it into the request of `upload`"


@pytest.mark.parametrize("name", LABEL_NAMES)
async def test_a_label_pins_a_copy_and_passes_to_its_replacement(world, name):
    labelled_id = await world.uploaded(processing="none")
    await patch(world, labelled_id, name, EXAMPLES[name])
    labels = (await world.images.get(labelled_id)).given_labels()
    copy = await add(world.images, "a", copy=COPY)
    assert not await world.images.is_pinned(copy.id)

    await world.images.change(copy.id, None, Change(labels=labels))
    assert await world.images.is_pinned(copy.id)

    heir = await replacing(world.images, "b")
    await end(world.images, heir)
    assert await shown(world, heir.id, name) == EXAMPLES[name]
