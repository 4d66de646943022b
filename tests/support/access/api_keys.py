"""API keys for a gateway whose tokens are fakes."""

from cli.access.keys.add_api_key import add_api_key
from common.domain.accounts.principal import Role


async def api_key(world, name, account="alice", role=Role.USER, lifetime=None):
    """Stores a key, and returns its headers.

    The gateway still accepts it after a revocation, as a real one does for a few seconds.
    """
    store = world.app.state.gateway.ports.api_keys
    secret = await add_api_key(store, name, account, role, lifetime)
    [key] = [each for each in await store.all_api_keys() if each.name == name]
    world.tokens.principals[secret] = key.principal()
    return {"Authorization": f"Bearer {secret}"}
