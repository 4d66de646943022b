"""examples/moderation beside `serve`.

Red stands for a forbidden picture.
"""

import io
import json
import os
import re
import runpy
import shutil
import signal
import subprocess
import sys
import time
from contextlib import ExitStack
from pathlib import Path
from types import SimpleNamespace

import httpx
import pytest
from PIL import Image

from image_processor_client import ApiKey, Client, Refused
from tests.support.files.pdf_files import page, pdf
from tests.support.files.pictures import photo_jpeg
from tests.support.files.video_files import video
from tests.support.imaging.onnx_models import make_model, onnx_environment
from tests.support.running.forked import ForkedServer

ROOT = Path(__file__).parents[2]
EXAMPLE = ROOT / "examples/moderation"
MEANS = (
    "means (float[1, 3, H, W] pixels) => (float[1, 3] scores) { "
    "scores = ReduceMean <axes = [2, 3], keepdims = 0> (pixels) }"
)
example = SimpleNamespace(**runpy.run_path(str(EXAMPLE / "moderate.py")))


@pytest.fixture(scope="module")
def server(tmp_path_factory):
    folder = tmp_path_factory.mktemp("moderation")
    shutil.copy(EXAMPLE / "config.yaml", folder)
    server = ForkedServer(folder, {})
    server.start_gateway()
    yield server
    server.close()


@pytest.fixture
def service(server):
    with Client(server.url, ApiKey(server.token("visitors"))) as service:
        yield service
        for image in list(service.images()):
            service.delete(image["id"])


@pytest.fixture
def run(server, tmp_path):
    def run(*arguments, program="moderate.py", status=0, answer="", model=tmp_path):
        own = {
            "IMAGE_PROCESSOR_KEY": server.token("visitors"),
            "MODERATION_MODEL": str(model),
            "PYTHONDONTWRITEBYTECODE": "1",
        }
        command = [sys.executable, EXAMPLE / program, *arguments, *(["--url", server.url] if arguments else [])]
        environment = os.environ | onnx_environment(tmp_path) | own
        if model is None:
            del environment["MODERATION_MODEL"]
        done = subprocess.run(
            command, env=environment, cwd=tmp_path, input=answer, capture_output=True, text=True, timeout=300
        )
        assert done.returncode == status, done.stderr
        return done.stdout + (done.stderr if status else "")

    return run


@pytest.fixture
def decide(server, monkeypatch, capsys):
    """Like `run`, but in this process. A person's commands need no classifier, and can't crash."""

    def decide(*arguments, status=0, answer=""):
        with ExitStack() as clients, monkeypatch.context() as patch:

            def client_that_is_closed(*values, **options):
                return clients.enter_context(Client(*values, **options))

            patch.setattr("image_processor_client.Client", client_that_is_closed)
            patch.setenv("IMAGE_PROCESSOR_KEY", server.token("visitors"))
            patch.setattr(sys, "argv", ["moderate.py", *arguments, "--url", server.url])
            patch.setattr(sys, "stdin", io.StringIO(answer))
            code = exit_code_of(EXAMPLE / "moderate.py")
        output, errors = capsys.readouterr()
        assert code == status, errors
        return output + (errors if status else "")

    return decide


def exit_code_of(script):
    """Runs a script, and treats its `sys.exit` as Python does."""
    try:
        runpy.run_path(str(script), run_name="__main__")
    except SystemExit as ended:
        if isinstance(ended.code, int):
            return ended.code
        sys.stderr.write(f"{ended.code}\n")
        return 1
    return 0


def picture(*colours, kind="PNG", size=(32, 32)):
    first, *others = (Image.new("RGBA", size, colour) for colour in colours)
    first.save(file := io.BytesIO(), kind, save_all=bool(others), append_images=others)
    return file.getvalue()


def upload(service, content):
    return (
        httpx.post(example.issue_ticket(service)["url"], files={"image": content}, timeout=60)
        .raise_for_status()
        .json()["id"]
    )


def state(server, service, image_id):
    """Returns the image's tag, and checks that it is public only if it is accepted."""
    (tag,) = service.get(image_id)["tags"]
    assert httpx.get(f"{server.url}/s/visitors/{image_id}", timeout=60).status_code == (
        200 if tag == example.ACCEPTED else 404
    )
    return tag.removeprefix("moderation:")


def test_only_accepted_uploads_become_public(server, service, run, tmp_path):
    make_model(tmp_path / "model.onnx", MEANS)
    (tmp_path / "model.json").write_text(json.dumps({"side": 8, "mean": 0, "std": 0.1, "unwanted": {"red": [0]}}))
    blue_page = page("0 0 1 rg 0 0 300 150 re f")
    cases = {
        "harmless": (picture("blue"), "accepted"),
        "forbidden": (picture("red"), "refused"),
        "doubtful": (picture("yellow"), "review"),
        "animation": (picture("blue", "green", kind="GIF"), "accepted"),
        **{kind: (picture("blue", "red", "green", kind=kind), "refused") for kind in ("GIF", "PNG", "WEBP")},
        "transparent": (picture("#0000ff80"), "accepted"),
        "faint": (picture("#ff000008"), "refused"),
        "strip": (picture("blue", size=(100, 10)), "review"),
        "TIFF": (picture("blue", "red", kind="TIFF"), "review"),
        "page": (pdf(blue_page), "accepted"),
        "pages": (pdf(blue_page, blue_page), "review"),
        "video": (video(), "review"),
        "damaged": (photo_jpeg(400, 300)[:3000], "review"),
    }
    ids = {name: upload(service, content) for name, (content, _) in cases.items()}
    assert state(server, service, ids["harmless"]) == "pending"
    run("once")
    assert {name: state(server, service, ids[name]) for name in cases} == {
        name: tag for name, (_, tag) in cases.items()
    }
    assert example.reason_for_review(service.get(ids["harmless"]) | {"frames": None})


def test_a_fetched_model_decides_only_if_it_is_chosen(server, service, run, tmp_path):
    folder = tmp_path / "model"  # where fetch_model.py puts it
    folder.mkdir()
    make_model(folder / "model.onnx", MEANS)
    (folder / "model.json").write_text(json.dumps({"side": 8, "mean": 0, "std": 0.1, "unwanted": {"red": [0]}}))
    unseen = upload(service, picture("blue"))
    run("once", model=None)
    assert state(server, service, unseen) == "review"
    seen = upload(service, picture("blue"))
    run("once", "--classifier", "classifier:classify", model=None)
    assert state(server, service, seen) == "accepted"


def test_a_person_accepts_refuses_and_changes_their_mind(server, service, decide):
    image_id = upload(service, picture("blue"))
    for command, expected in [
        ("refuse", "refused"),
        ("accept", "accepted"),
        ("refuse", "refused"),
        ("accept", "accepted"),
    ]:
        decide(command, image_id)
        assert state(server, service, image_id) == expected


def after_the_next_read(service, monkeypatch, action):
    def read_and_act(image_id):
        monkeypatch.undo()
        read = service.get_with_etag(image_id)
        action()
        return read

    monkeypatch.setattr(service, "get_with_etag", read_and_act)


def test_a_visitors_first_view_doesnt_stop_a_refusal(server, service, monkeypatch):
    image_id = upload(service, picture("navy"))
    example.decide_as_person(service, image_id, example.ACCEPTED)

    def view():
        assert service.get(image_id)["placeholder"] is None
        assert state(server, service, image_id) == "accepted"
        deadline = time.monotonic() + 60
        while service.get(image_id)["placeholder"] is None:
            assert time.monotonic() < deadline
            time.sleep(0.1)

    after_the_next_read(service, monkeypatch, view)
    example.decide_as_person(service, image_id, example.REFUSED)

    assert state(server, service, image_id) == "refused"


def test_a_person_doesnt_overrule_a_decision_that_they_havent_seen(server, service, monkeypatch):
    image_id = upload(service, picture("blue"))
    after_the_next_read(service, monkeypatch, lambda: service.update(image_id, tags=[example.REFUSED]))

    with pytest.raises(Refused, match="412"):
        example.decide_as_person(service, image_id, example.ACCEPTED)

    assert state(server, service, image_id) == "refused"


def test_refuse_withdraws_a_picture_that_was_moved_by_hand(server, service, decide):
    image_id = upload(service, picture("blue"))
    service.update(image_id, key="visitors/moved.png", tags=["holiday", example.REVIEW])
    url = f"{server.url}/s/visitors/moved.png"
    assert httpx.get(url, timeout=60).status_code == 200
    decide("refuse", image_id)
    assert httpx.get(url, timeout=60).status_code == 404
    assert set(service.get(image_id)["tags"]) == {"holiday", example.REFUSED}


def test_refuse_names_the_image_that_has_taken_over_the_url(server, service, decide):
    image_id = upload(service, picture("blue"))
    decide("accept", image_id)
    newer = service.upload(picture("red"), key=f"visitors/{image_id}", replace=True)["id"]
    service.wait(newer)

    assert f"now shows the image {newer}" in decide("refuse", image_id, status=1)


def test_accept_asks_before_it_publishes_unseen_pages(server, service, decide):
    blue_page = page("0 0 1 rg 0 0 300 150 re f")
    image_id = upload(service, pdf(blue_page, blue_page))
    for answer in ("", "\n", "no\n"):
        assert "2 pages" in decide("accept", image_id, answer=answer, status=1)
        assert state(server, service, image_id) == "pending"
    decide("accept", image_id, answer="y\n")
    assert state(server, service, image_id) == "accepted"


def test_accept_asks_about_every_file_that_may_hold_more(server, service, decide):
    files = {
        "2 frames": picture("blue", "red", kind="GIF"),
        "video": video(),
        "2 pages": picture("blue", "red", kind="TIFF"),
    }
    for warning, content in files.items():
        image_id = upload(service, content)
        assert warning in decide("accept", image_id, status=1)
        assert state(server, service, image_id) == "pending"


def test_a_decision_needs_an_image_outside_the_trash(service, decide):
    image_id = upload(service, picture("blue"))
    trashed = service.trash(image_id)
    assert "Restore it" in decide("accept", image_id, status=1)
    assert service.get(image_id) == trashed
    assert "id" in decide("refuse", status=2).splitlines()[-1].split()
    assert "Traceback" not in decide("refuse", "cat.png", status=1)


def test_the_readmes_model_json_names_the_class_that_marqos_model_calls_nsfw():
    (block,) = re.findall(r"```json\n(.*?)```", (EXAMPLE / "README.md").read_text(), re.DOTALL)
    model = json.loads(block)
    assert [["NSFW", "SFW"][number] for number in model["unwanted"]["nsfw"]] == ["NSFW"]


def test_a_visitor_gets_no_link_and_chooses_nothing(server, service, run):
    ticket = run("ticket").strip()
    assert (
        httpx.post(
            ticket, files={"image": b'<svg xmlns="http://www.w3.org/2000/svg" width="9" height="9"/>'}
        ).status_code
        == 415
    )
    form = {"processing": "resize:9", "key": "visitors/mine", "replace": "true", "tag": example.ACCEPTED}
    sent = httpx.post(ticket, files={"image": picture("red")}, data=form, headers={"Prefer": "wait=30"}, timeout=60)
    image_id = sent.json()["id"]
    service.add_rendition(image_id, "default", "resize:9")
    assert "/i/" not in sent.text + httpx.get(f"{ticket}/images/{image_id}").raise_for_status().text
    assert (state(server, service, image_id), service.get(image_id)["key"]) == ("pending", None)


@pytest.mark.parametrize("ink", ["black", "white"])
def test_a_drawing_in_the_alpha_channel_is_seen(ink):
    drawing = Image.new("RGB", (256, 256), ink)
    drawing.putalpha(Image.linear_gradient("L"))
    assert (0, 255) in [view.convert("L").getextrema() for view in example.views(drawing)]


def test_colours_under_transparent_pixels_are_seen_or_not_published(server, service):
    def has_red(view):
        return {"red": float(view.getpixel((0, 0)) == (255, 0, 0))}

    image_id = upload(service, picture("#ff000000"))
    example.moderate(service, has_red, image_id)
    if state(server, service, image_id) == "accepted":
        for query in ("", "fm=png", "fm=jpg", "fm=webp", "rect=0,0,9,9"):
            shown = httpx.get(f"{server.url}/s/visitors/{image_id}?{query}", timeout=60).content
            assert has_red(Image.open(io.BytesIO(shown)).convert("RGB")) == {"red": 0}, query


@pytest.mark.parametrize(("failure", "status"), [("os.kill(os.getpid(), 9)", -signal.SIGKILL), ("float('nan')", 1)])
def test_a_poison_picture_goes_to_a_person(server, service, run, tmp_path, failure, status):
    code = (
        "import os\ndef classify(picture): return dict(fine=0, "
        f"red={failure} if picture.getpixel((0, 0))[0] > 200 else 0)"
    )
    (tmp_path / "frail.py").write_text(code)
    poison = upload(service, picture("red"))
    harmless = upload(service, picture("blue"))
    service.update(poison, metadata={"moderation_attempts": example.MAX_ATTEMPTS - 1})
    run("once", "--classifier", "frail:classify", status=status)
    assert [state(server, service, each) for each in (poison, harmless)] == [
        "pending",
        "accepted" if status == 1 else "pending",
    ]
    run("once", "--classifier", "frail:classify")
    assert [state(server, service, each) for each in (poison, harmless)] == ["review", "accepted"]


def test_a_broken_classifier_uses_up_no_attempt(server, service, run, tmp_path):
    (tmp_path / "broken.py").write_text("def classify(picture): return {}")
    image_id = upload(service, picture("blue"))
    run("once", "--classifier", "broken:classify", status=1)
    assert (state(server, service, image_id), service.get(image_id)["metadata"]) == ("pending", {})


@pytest.mark.parametrize(
    "decision", [{"tags": [example.PENDING, example.REFUSED]}, {"trashed": True}, {"key": "private/a.png"}]
)
def test_a_persons_decision_stands(service, decision):
    image_id = upload(service, picture("blue"))
    decided = []

    def classify(_):
        decided.append(service.update(image_id, **decision))
        return {"red": 0}

    with pytest.raises(Refused, match="412"):
        example.moderate(service, classify, image_id)
    example.moderate(service, classify, image_id)
    assert [service.get(image_id)] == decided


@pytest.mark.slow
def test_the_real_model_tells_a_cup_from_other_pictures(server, service, run, tmp_path):
    run(program="fetch_model.py")
    model = json.loads((tmp_path / "model.json").read_text())
    model["unwanted"]["cup"] = [504, 967, 968]  # a coffee mug, an espresso and a cup
    (tmp_path / "model.json").write_text(json.dumps(model))
    ids = [
        upload(service, (ROOT / name).read_bytes())
        for name in ("docs/images/recipes/cup-original.webp", "samples/sample.jpg")
    ]
    printed = run("once")
    assert [state(server, service, each) for each in ids] == ["review", "accepted"], printed  # the cup scores 0.52


@pytest.mark.parametrize("verdict", ["accept", "refuse"])
def test_an_upload_of_a_hidden_file_goes_into_the_trash(server, service, decide, verdict):
    content = picture("blue", size=(40, 30 + len(verdict)))
    hidden_id = upload(service, content)
    twin_id = upload(service, content)
    if verdict == "refuse":
        decide("accept", twin_id)
    service.refuse_file(hidden_id)

    decide(verdict, twin_id)

    service.allow_file(hidden_id)
    assert (state(server, service, twin_id), service.get(twin_id)["trashed"]) == ("refused", True)
    service.delete(twin_id)
