"""The real services, for a test that also has a browser."""

from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager

from tests.e2e.conftest import migrate, own_services


@contextmanager
def migrated_services(settings):
    """Yields the environment of `own_services`.

    Playwright's event loop runs in this thread, so they are made and removed in another. That includes a failed set-up: if the
    garbage collector removed them, it would do so here, and fail whichever test runs at that time."""
    with ThreadPoolExecutor(1) as thread:
        services = own_services(settings)
        environment = thread.submit(services.__enter__).result()
        try:
            thread.submit(migrate, environment).result()
            yield environment
        finally:
            thread.submit(services.__exit__, None, None, None).result()
