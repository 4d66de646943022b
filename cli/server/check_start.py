"""Finds the settings that would stop a program's start, without using the database or a port."""

from common.config.settings import Settings
from common.errors import WrongConfiguration
from common.runtime.connections import is_loopback
from common.usecases.guard_database import MAKE_KEY
from common.wiring import open_ports


def check_link_key(settings: Settings) -> None:
    """Raises WrongConfiguration if anybody could sign links for a public gateway."""
    if settings.has_development_link_key and not is_loopback(settings.base_url):
        raise WrongConfiguration(
            "LINK_KEYS", f"everybody knows the development key, and PUBLIC_URL isn't on loopback. {MAKE_KEY}"
        )


async def check_gateway(settings: Settings) -> None:
    """Raises WrongConfiguration if a gateway wouldn't start."""
    # These imports are here, because a worker doesn't need them.
    from gateway.app import create_app
    from gateway.url_settings import served_sources

    check_link_key(settings)
    async with open_ports(settings, sources=served_sources(settings).values()) as ports:
        create_app(settings, ports)


async def check_worker(settings: Settings) -> None:
    """Raises WrongConfiguration if a worker wouldn't start."""
    from worker.app import open_renderer  # here, because the gateway's image can't render

    async with open_ports(settings, for_worker=True), open_renderer(settings):
        pass
