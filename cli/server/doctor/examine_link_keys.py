"""Examines the keys that sign links: LINK_KEYS in the full stack, and the key's file in a data folder."""

import stat

from cli.one_process.served_folder import LINK_KEY
from cli.server.doctor.finding import Finding, Grade
from common.config.settings import Settings
from common.ports import Ports
from common.runtime.connections import is_loopback
from common.usecases.guard_database import CARRY_KEY_OVER, MAKE_KEY


async def examine_link_keys(settings: Settings, ports: Ports) -> Finding:
    """Checks whether LINK_KEYS has the development key, and whether that is a risk for this installation."""
    if not settings.has_development_link_key:
        return Finding(detail="LINK_KEYS doesn't have the development key")
    detail = "LINK_KEYS has the development key, so anybody can sign links"
    if await ports.ownership.was_transferred():
        return Finding(
            level=Grade.FAILED, detail=f"{detail}; gateways refuse it after `transfer`", advice=CARRY_KEY_OVER
        )
    if not is_loopback(settings.base_url):
        return Finding(
            level=Grade.FAILED, detail=f"{detail}; gateways refuse it at {settings.base_url}", advice=MAKE_KEY
        )
    return Finding(detail=f"the development key signs links, which is enough for {settings.base_url}")


async def examine_link_key_file(settings: Settings) -> Finding:
    """Checks that other users have no rights on the link key in the data folder."""
    file = settings.data_dir / LINK_KEY
    if not file.exists():
        return Finding(detail="the folder has none, so the server signs with LINK_KEYS")
    if file.stat().st_mode & (stat.S_IRWXG | stat.S_IRWXO):
        return Finding(
            level=Grade.WARNING, detail=f"other users have rights on {file}", advice=f"Run: chmod 600 {file}"
        )
    return Finding(detail=f"only its user can read {file}")
