"""Issue and revoke API keys, with their entries in the audit trail."""

from datetime import timedelta

from cli.keys.add_api_key import add_api_key
from common.domain.accounts.audit import Action
from common.domain.accounts.principal import COMMAND, Role
from common.ports import Ports
from common.usecases.record_action import record_action


async def issue_api_key(ports: Ports, name: str, account: str, role: Role, lifetime: timedelta | None) -> str:
    """Makes a key and returns its secret.

    Raises what `add_api_key` does.
    """
    secret = await add_api_key(ports.api_keys, name, account, role, lifetime)
    await record_action(ports, COMMAND, Action.KEY_ADD, account, name)
    return secret


async def revoke_api_key(ports: Ports, name: str) -> bool:
    """Revokes a key.

    Returns False if no key has this name.
    """
    key = next((each for each in await ports.api_keys.all_api_keys() if each.name == name), None)
    if key is None or not await ports.api_keys.remove_api_key(name):
        return False
    await record_action(ports, COMMAND, Action.KEY_REVOKE, key.account, name)
    return True
