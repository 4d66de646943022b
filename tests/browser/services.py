"""Servers, the real services and commands, for a test that also has a browser."""

from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, contextmanager

from tests.e2e.conftest import own_services
from tests.support.running.commands import run_command
from tests.support.running.forked import ForkedStack


@contextmanager
def standalone(folder, **settings):
    with closing(ForkedStack(folder, settings, None)) as stack:
        stack.start()
        yield stack


def emptied(stack):
    """Deletes everybody's images, also those in the trash, and returns the stack.

    Otherwise, each page would list and draw the pictures of all earlier tests.
    """
    admin = stack.as_user("admin-user")
    for query in ({"limit": 100}, {"limit": 100, "trashed": True}):
        while (
            images := stack.http.get("/api/v1/images", params=query, headers=admin).raise_for_status().json()["items"]
        ):
            for image in images:
                response = stack.http.delete(image["links"]["self"], headers=admin)
                # The last request of a page that has been closed may have deleted it meanwhile.
                assert response.status_code in (200, 404), response.text
    return stack


def run_in_thread(*arguments, **options):
    """Like `run_command`.

    A command needs an event loop of its own, and Playwright's runs in this thread.
    """
    with ThreadPoolExecutor(1) as thread:
        return thread.submit(run_command, *arguments, **options).result()


@contextmanager
def migrated_services(settings):
    """Yields the environment of `own_services`.

    Playwright's event loop runs in this thread, so they are made and removed in another. That includes a failed set-up:
    if the garbage collector removed them, it would do so here, and fail whichever test runs at that time.
    """
    with ThreadPoolExecutor(1) as thread:
        services = own_services(settings)
        environment = thread.submit(services.__enter__).result()
        try:
            yield environment
        finally:
            thread.submit(services.__exit__, None, None, None).result()
