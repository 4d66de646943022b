"""A program that uses django-cloudinary-storage as a Django project does.

Its argument is a picture's path.
"""

import sys
from pathlib import Path

import django
from django.conf import settings
from django.core.files.base import ContentFile
from django.core.files.storage import default_storage as storage

from tests.support.cloudinary.loopback import allow_only_loopback


def main(content):
    allow_only_loopback()
    settings.configure(
        INSTALLED_APPS=["cloudinary_storage", "cloudinary"],
        STORAGES={"default": {"BACKEND": "cloudinary_storage.storage.MediaCloudinaryStorage"}},
        MEDIA_URL="/media/",
        # The storage reads pictures by their URLs, and the test's server has no TLS.
        CLOUDINARY_STORAGE={"SECURE": False},
    )
    django.setup()

    name = storage.save("products/chair.png", ContentFile(content))
    other = storage.save("products/old/stuhl grün.png", ContentFile(content))

    assert name.startswith("media/products/chair_"), name
    assert storage.url(name).endswith(f"/cloudinary/demo/image/upload/v1/{name}"), storage.url(name)
    for each in (name, other):
        assert storage.exists(each)
        read = storage.open(each).read()
        assert storage.size(each) == len(read)
    assert storage.listdir("media/products") == (["old"], [name.rpartition("/")[2]])

    assert storage.delete(name)

    assert (storage.exists(name), storage.size(name), storage.delete(name)) == (False, None, False)
    assert storage.listdir("media/products") == (["old"], [])
    sys.stdout.buffer.write(read)


if __name__ == "__main__":
    main(Path(sys.argv[1]).read_bytes())
