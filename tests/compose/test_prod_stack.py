"""docker-compose.prod.yml, really built and run: what its comments promise to an operator."""

import io
import json
import os
import subprocess
import time
from concurrent.futures import ThreadPoolExecutor

import httpx
import pytest
from PIL import Image

from tests.browser.actions import expect_done, file, log_in, send
from tests.browser.conftest import started_browser
from tests.support.access.logins import code_after, cookies_of, login_page
from tests.support.deployment.docker_engine import ROOT, ProductionStack, docker
from tests.support.deployment.pasted_upload import paste_upload
from tests.support.files.pictures import photo_jpeg
from tests.support.polling import wait_until

pytestmark = pytest.mark.timeout(900)

OURS = ("gateway", "worker")
PASSWORDS = (
    "postgres_password",
    "owner_database_password",
    "app_database_password",
    "keycloak_database_password",
    "redis_password",
    "app_redis_password",
    "rabbitmq_password",
    "app_rabbitmq_password",
    "minio_password",
    "app_minio_password",
    "keycloak_admin_password",
    "administrator_password",
    "grafana_password",
    "link_keys",
)


@pytest.fixture(scope="module")
def pictures() -> list[bytes]:
    return [photo_jpeg(2400 + n, 1600) for n in range(30)]


def test_thirty_pictures_come_out_right_and_several_workers_take_part(
    stack: ProductionStack, pictures: list[bytes]
) -> None:
    # given
    workers = stack.containers("worker")
    assert len(workers) == 3
    user = stack.as_user()

    # when
    ids = stack.upload(user, pictures)

    # then
    assert {image["status"] for image in stack.wait_for(user, ids)} == {"completed"}
    for image_id in ids:
        with Image.open(io.BytesIO(stack.content(user, image_id))) as result:
            assert (result.format, result.mode, result.width) == ("JPEG", "L", 800)
    done = [stack.completed_by(worker) for worker in workers]
    assert sum(done) >= len(ids)
    assert len([count for count in done if count]) > 1, done


def test_a_worker_that_is_stopped_in_the_middle_loses_nothing(stack: ProductionStack, pictures: list[bytes]) -> None:
    # given
    user = stack.as_user()
    worker = stack.containers("worker")[0]
    done = stack.completed_by(worker)

    # when
    with ThreadPoolExecutor(1) as thread:
        uploading = thread.submit(stack.upload, user, pictures)
        wait_until(lambda: stack.completed_by(worker) > done, "the worker to take part")
        docker("kill", "--signal", "TERM", worker)
        exit_code = docker("wait", worker).strip()
        ids = uploading.result()

    # then it went in its own time, and the others do the work
    assert exit_code == "0"
    assert {image["status"] for image in stack.wait_for(user, ids)} == {"completed"}
    stack.up("--no-recreate", "--scale", "worker=3")


def test_scaled_down_and_up_in_the_middle_nothing_is_lost_or_done_twice(
    stack: ProductionStack, pictures: list[bytes]
) -> None:
    # given
    user = stack.as_user()
    before = [stack.completed_by(worker) for worker in stack.containers("worker")]
    assert len(before) == 3

    # when
    with ThreadPoolExecutor(1) as thread:
        uploading = thread.submit(stack.upload, user, pictures * 2)
        wait_until(lambda: sum(map(stack.completed_by, stack.containers("worker"))) > sum(before), "work to begin")
        stack.up("--no-recreate", "--scale", "worker=1")
        assert len(stack.containers("worker")) == 1
        stack.up("--no-recreate", "--scale", "worker=3")
        ids = uploading.result()

    # then
    assert {(image["status"], image["attempts"]) for image in stack.wait_for(user, ids)} == {("completed", 1)}


def test_the_administrator_logs_in_to_the_web_page_on_any_port(stack: ProductionStack) -> None:
    with started_browser() as browser:
        page = browser.new_page()
        page.goto(str(stack.http.base_url))
        page.get_by_role("button", name="Log in").click()
        log_in(page, "administrator", stack.secret("administrator_password"))
        send(page, file("in-containers.jpg"))
        expect_done(page, "in-containers.jpg")


def test_keycloak_remembers_only_five_login_pages_of_a_browser(stack: ProductionStack) -> None:
    gateway = str(stack.http.base_url).rstrip("/")
    login = ("administrator", stack.secret("administrator_password"))
    with httpx.Client(base_url=stack.keycloak, timeout=60) as keycloak:
        pages = [login_page(keycloak, gateway)]
        # Keycloak tells the oldest by whole seconds. A refused login opens a further page, which must not push out the
        # last one.
        for count in (4, 1):
            time.sleep(1)
            pages += [login_page(keycloak, gateway, cookies_of(pages[0])) for _ in range(count)]

        assert not code_after(keycloak, pages[0], *login)
        assert code_after(keycloak, pages[-1], *login)


def test_keycloak_does_not_remember_made_up_parameters(stack: ProductionStack) -> None:
    gateway = str(stack.http.base_url).rstrip("/")
    with httpx.Client(base_url=stack.keycloak, timeout=60) as keycloak:
        usual = login_page(keycloak, gateway)
        made_up = login_page(keycloak, gateway, made_up="x" * 1000)

    # One of the cookies has a copy of what Keycloak remembers.
    assert len(cookies_of(made_up)) < len(cookies_of(usual)) + 100


def test_the_workers_render_in_the_sandbox(stack: ProductionStack) -> None:
    log = stack.compose("logs", "worker")

    assert "image completed" in log
    assert "no sandbox" not in log


def test_a_page_shows_three_pictures_of_one_upload_from_links(stack: ProductionStack, pictures: list[bytes]) -> None:
    # given
    user = stack.as_user()
    requested = ["large=resize:800", "small=resize:400|format:webp", "thumb=resize:200x200:fill|grayscale"]

    # when
    form = {"rendition": requested}
    upload = stack.http.post("/api/v1/upload", headers=user, files={"image": ("a.jpg", pictures[0])}, data=form)
    [image] = stack.wait_for(user, [upload.json()["id"]])

    # then
    links = {name: rendition["result"]["url"] for name, rendition in image["renditions"].items()}
    sizes = {}
    for name, link in links.items():
        response = httpx.get(link, timeout=30)  # without a token
        assert response.status_code == 200, response.text
        with Image.open(io.BytesIO(response.content)) as result:
            sizes[name] = (result.format, result.width)
    assert sizes == {"large": ("JPEG", 800), "small": ("WEBP", 400), "thumb": ("JPEG", 200)}


@pytest.mark.parametrize("service", OURS)
def test_our_programs_have_no_rights_and_nothing_to_write_to(stack: ProductionStack, service: str) -> None:
    container = stack.containers(service)[0]

    status = stack.run_python(container, "print(open('/proc/1/status').read())")
    refused = stack.run_python(
        container,
        "import errno\n"
        "for folder in ('/', '/opt/venv', '/app', '/run/secrets'):\n"
        "    try: open(folder + '/file', 'w')\n"
        "    except OSError as error: print(error.errno == errno.EROFS)\n",
    )
    stack.run_python(container, "import tempfile; tempfile.TemporaryFile().write(b'x')")

    fields = dict(line.split(":\t", 1) for line in status.splitlines() if ":\t" in line)
    assert fields["Uid"].split() == ["10001"] * 4
    assert int(fields["CapEff"], 16) == int(fields["CapBnd"], 16) == 0
    assert fields["NoNewPrivs"] == "1"
    assert refused.split() == ["True"] * 4


def test_only_nginx_and_two_consoles_are_published_and_on_loopback(stack: ProductionStack) -> None:
    published = {}
    for container in stack.compose("ps", "-q").split():
        inspected = stack.inspect(container)
        service = inspected["Config"]["Labels"]["com.docker.compose.service"]
        for port, bindings in inspected["NetworkSettings"]["Ports"].items():
            for binding in bindings or ():
                published[f"{service} {port}"] = (binding["HostIp"], int(binding["HostPort"]))

    assert published == {
        "nginx 3000/tcp": ("127.0.0.1", stack.ports["GATEWAY_PORT"]),
        "nginx 8080/tcp": ("127.0.0.1", stack.ports["KEYCLOAK_PORT"]),
        "nginx 8081/tcp": ("127.0.0.1", stack.ports["KEYCLOAK_CONSOLE_PORT"]),
        "rabbitmq 15672/tcp": ("127.0.0.1", stack.ports["RABBITMQ_CONSOLE_PORT"]),
        "minio 9001/tcp": ("127.0.0.1", stack.ports["MINIO_CONSOLE_PORT"]),
    }


def test_passwords_are_random_and_seen_only_by_those_they_are_for(stack: ProductionStack) -> None:
    # given
    passwords = {name: stack.secret(name) for name in PASSWORDS}

    # then none is short, or two the same
    assert len({password for password in passwords.values() if len(password) == 48}) == len(PASSWORDS)
    # and none is in a container's environment or command
    for container in stack.compose("ps", "-a", "-q").split():
        config = str(stack.inspect(container)["Config"])
        assert not [name for name, password in passwords.items() if password in config], container
    # and a service sees its own alone
    seen = {
        service: docker("exec", stack.containers(service)[0], "sh", "-c", "cat /run/secrets/*")
        for service in ("gateway", "worker", "postgres", "redis", "rabbitmq", "minio", "keycloak")
    }
    for service in ("migrate", "minio-setup"):
        seen[service] = stack.compose(
            "run", "--rm", "-T", "--no-deps", "--entrypoint", "sh", service, "-c", "cat /run/secrets/*"
        )
    app = {"app_database_password", "app_redis_password", "app_rabbitmq_password", "app_minio_password", "link_keys"}
    assert {
        service: {name for name, password in passwords.items() if password in text} for service, text in seen.items()
    } == {
        "gateway": app,
        "worker": app,
        "migrate": {"owner_database_password"},
        "postgres": {
            "postgres_password",
            "owner_database_password",
            "app_database_password",
            "keycloak_database_password",
        },
        "redis": {"redis_password", "app_redis_password"},
        "rabbitmq": {"rabbitmq_password", "app_rabbitmq_password"},
        "minio": {"minio_password", "app_minio_password"},
        "minio-setup": {"minio_password", "app_minio_password"},
        "keycloak": {"keycloak_database_password", "keycloak_admin_password"},
    }


def test_the_programs_accounts_may_do_what_they_need_and_no_more(stack: ProductionStack) -> None:
    worker = stack.containers("worker")[0]
    program = (
        "import asyncio, asyncpg, minio\n"
        "from common.config.settings import load\n"
        "settings = load()\n"
        "async def make_table():\n"
        "    await (await asyncpg.connect(settings.postgres_url.get_secret_value())).execute('CREATE "
        "TABLE more (id int)')\n"
        "keys = settings.minio_access_key.get_secret_value(), settings.minio_secret_key.get_secret_value()\n"
        "store = minio.Minio(settings.minio_endpoint, *keys, secure=False)\n"
        "for refused in (lambda: asyncio.run(make_table()), lambda: store.make_bucket('more')):\n"
        "    try: refused()\n"
        "    except Exception as error: print(type(error).__name__, getattr(error, 'code', ''))\n"
    )

    findings = docker("exec", worker, "image-processor", "doctor", "--json")
    refused = stack.run_python(worker, program)

    levels = {found["what"]: found["level"] for found in map(json.loads, findings.splitlines())}
    assert levels.pop("encryption") == "warning"  # on a network of their own
    assert set(levels.values()) == {"ok"}, findings
    assert refused.splitlines() == ["InsufficientPrivilegeError ", "S3Error AccessDenied"]


def test_the_consoles_accept_the_passwords_that_are_shown(stack: ProductionStack) -> None:
    rabbitmq = f"http://localhost:{stack.ports['RABBITMQ_CONSOLE_PORT']}/api/queues"
    minio = f"http://localhost:{stack.ports['MINIO_CONSOLE_PORT']}/api/v1/login"

    queues = httpx.get(rabbitmq, auth=("image_processor", stack.secret("rabbitmq_password")), timeout=30).json()
    login = httpx.post(
        minio, json={"accessKey": "image_processor", "secretKey": stack.secret("minio_password")}, timeout=30
    )
    admin = stack.token("master", "admin-cli", "admin", stack.secret("keycloak_admin_password"))
    realm = httpx.get(
        f"{stack.keycloak}/admin/realms/ImageProcessor", headers={"Authorization": f"Bearer {admin}"}, timeout=30
    )

    assert {queue["name"] for queue in queues} == {"images.high", "images.normal", "images.low", "images.dead"}
    assert login.is_success, login.text
    assert realm.json()["realm"] == "ImageProcessor"
    assert httpx.get(rabbitmq, auth=("guest", "guest"), timeout=30).status_code == 401


def test_there_are_no_demo_users_until_somebody_makes_them(stack: ProductionStack) -> None:
    with pytest.raises(AssertionError, match="Invalid user credentials"):
        stack.token("ImageProcessor", "api-gateway-client", "user", "password")

    environment = {"KEYCLOAK_URL": stack.keycloak, "KEYCLOAK_ADMIN_PASSWORD": stack.secret("keycloak_admin_password")}
    subprocess.run([ROOT / "scripts/setup_keycloak.sh"], env=os.environ | environment, check=True, timeout=120)

    assert stack.token("ImageProcessor", "api-gateway-client", "user", "password")
    assert stack.as_user()


def test_the_manuals_upload_comes_back_gray_and_800_pixels_wide(stack, tmp_path):
    addresses = {"localhost:8080/": f"localhost:{stack.ports['KEYCLOAK_PORT']}/"}
    addresses |= {"localhost:3000/": f"localhost:{stack.ports['GATEWAY_PORT']}/"}

    assert paste_upload(tmp_path, addresses, stack.environment | {"COMPOSE_FILE": "docker-compose.prod.yml"}) == (
        "L",
        800,
    )


def test_one_command_adds_a_user_to_the_stack(stack):
    added = stack.script("add", "user", "alice@example.com", "--full-name", "Alice Example")

    assert added.returncode == 0, added.stderr
    password = added.stdout.split("KEYCLOAK_PASSWORD=")[1].strip()
    assert stack.token("ImageProcessor", "api-gateway-client", "alice@example.com", password)


def test_passwords_can_still_be_changed_by_hand(stack: ProductionStack, pictures: list[bytes]) -> None:
    # given
    names = [name for name in PASSWORDS if name.startswith("app_") or name == "owner_database_password"]
    before = {stack.secret(name) for name in names}
    image_id = stack.upload(stack.as_user(), pictures[:1])[0]

    # when
    removed = "rm /secrets/app_*_password /secrets/owner_database_password"
    stack.compose("run", "--rm", "-T", "--entrypoint", "sh", "secrets", "-c", removed)
    stack.compose("up", "--force-recreate", "--no-deps", "secrets")
    stack.compose("exec", "-T", "postgres", "psql", "-U", "postgres", "-f", "/run/secrets/postgres.sql")
    stack.up("--force-recreate", "redis", "rabbitmq", "minio-setup", "migrate", "gateway", "worker")

    # then
    assert before.isdisjoint(stack.secret(name) for name in names)
    user = stack.as_user()
    assert {image["status"] for image in stack.wait_for(user, [image_id, *stack.upload(user, pictures[:1])])} == {
        "completed"
    }
