"""New Django and Wagtail projects that follow docs/guides/django.md, on the standalone mode.

django_tests.py and wagtail_tests.py have their tests.
"""

import os
import re
import shutil
import subprocess
import sys
from contextlib import closing
from importlib.util import find_spec
from pathlib import Path
from uuid import uuid5

import pytest

from common.domain.accounts.demo_accounts import BACKEND, SUBJECTS
from tests.support.running.forked import ForkedStack
from tests.support.servers.programs import missing
from tests.support.servers.sockets import free_port

pytestmark = pytest.mark.slow

GUIDE = (Path(__file__).parents[2] / "docs/guides/django.md").read_text()
PLAIN = "\n\nclass Plain(models.Model):\n    photo = models.ImageField(max_length=20)\n"
PLAIN += """

class Measured(models.Model):
    photo = models.ImageField(width_field="width", height_field="height")
    width = models.IntegerField()
    height = models.IntegerField()
"""
PLAIN += "\n\nclass Manual(models.Model):\n    file = models.FileField()\n"
ADMIN = "from django.contrib import admin\nfrom shop.models import *\nadmin.site.register([Product, Manual])\n"
# Wagtail's template allows no pictures as documents. Its migrations take long.
WAGTAIL = """
WAGTAILDOCS_EXTENSIONS += ["jpg", "png"]
DATABASES["default"]["TEST"] = {"MIGRATE": False}
WAGTAILSEARCH_BACKENDS["default"]["BACKEND"] = "wagtail.search.backends.database.fallback"
INSTALLED_APPS += ["shop", "rest_framework"]
"""


def blocks(language):
    return re.findall(rf"```{language}\n(.*?)```", GUIDE, re.DOTALL)


SETTINGS, MODELS, PUBLIC_SETTINGS, PUBLIC_MODELS, WAGTAIL_SETTINGS = blocks("python")
SOURCE, PUBLIC_SOURCE = blocks("yaml")


def python(folder, *arguments, **environment):
    command = [sys.executable, *arguments]
    ended = subprocess.run(
        command, cwd=folder, env=os.environ | environment, capture_output=True, text=True, timeout=150
    )
    assert ended.returncode == 0, ended.stdout + ended.stderr
    return ended.stdout + ended.stderr


def write_shop(folder, settings_file, settings, tests):
    with (folder / settings_file).open("a") as file:
        file.write(settings)
    (folder / "shop/templates").mkdir(parents=True)
    models = MODELS + PUBLIC_MODELS + PLAIN
    files = {"__init__.py": "", "models.py": models, "admin.py": ADMIN, "templates/product.html": blocks("html")[0]}
    for name, text in files.items():
        (folder / "shop" / name).write_text(text)
    shutil.copy(Path(__file__).with_name(tests), folder / "shop/tests.py")


def settings_for(url):
    settings = (SETTINGS + PUBLIC_SETTINGS).replace("http://localhost:3000", url)
    # On a busy machine, a trial can take longer than a visitor would wait.
    return settings + 'IMAGE_PROCESSOR["max_seconds"] = 120\n'


def write_project(folder, url):
    folder.mkdir()
    python(folder, "-m", "django", "startproject", "project", ".")
    write_shop(folder, "project/settings.py", settings_for(url) + 'INSTALLED_APPS += ["shop"]\n', "django_tests.py")
    python(folder, "manage.py", "makemigrations", "shop")


def test_the_guide_works(tmp_path):
    project = tmp_path / "django"
    owner = str(uuid5(SUBJECTS, f"service-account-{BACKEND}"))
    (tmp_path / "config.yaml").write_text(f"{SOURCE}{PUBLIC_SOURCE}  private:\n    owner: {owner}\n")
    with closing(ForkedStack(tmp_path, {}, None)) as stack:
        stack.start()
        write_project(project, stack.url)
        # The guide's part for production: a backend's own account.
        login = "from django.conf import settings; from image_processor_client import ClientCredentials; "
        login += "settings.IMAGE_PROCESSOR['login'] = ClientCredentials('my-backend', 'secret'); "
        assert (
            python(project, "manage.py", "shell", "-v", "0", "-c", login + blocks("sh")[1].split('"')[1]).strip()
            == owner
        )

        output = python(project, "manage.py", "test", CLOSED_URL=f"http://127.0.0.1:{free_port()}")

    assert re.search(r"Ran [1-9]\d+ tests", output)


def test_the_guide_works_in_wagtail_and_the_rest_framework(tmp_path):
    if not find_spec("wagtail"):
        missing("Wagtail isn't installed. Run scripts/setup --dev.")
    project = tmp_path / "project"
    (tmp_path / "config.yaml").write_text(SOURCE)
    python(tmp_path, "-m", "wagtail.bin.wagtail", "start", "project")
    with closing(ForkedStack(tmp_path, {}, None)) as stack:
        stack.start()
        write_shop(
            project,
            "project/settings/base.py",
            settings_for(stack.url) + WAGTAIL_SETTINGS + WAGTAIL,
            "wagtail_tests.py",
        )

        output = python(project, "manage.py", "test", "shop", CLOSED_URL=f"http://127.0.0.1:{free_port()}")

    assert re.search(r"Ran [1-9]\d* tests", output)


def test_the_client_does_not_import_django(tmp_path):
    assert python(tmp_path, "-c", "import sys, image_processor_client; print('django' in sys.modules)") == "False\n"
