"""Look up people's names, for admins and commands.

With REMEMBER_NAMES=false, none is known.
"""

from collections.abc import Collection, Iterable

from common.domain.accounts.principal import Principal, is_subject
from common.errors import Forbidden, InvalidParameter
from common.ports import Ports

MAX_NAMES = 100


async def known_names(ports: Ports, subjects: Iterable[str]) -> dict[str, str]:
    wanted = set(filter(is_subject, subjects))
    return await ports.names.names_of(wanted) if wanted else {}


async def search_names(ports: Ports, caller: Principal, ids: Collection[str], beginning: str | None) -> dict[str, str]:
    """Returns the names of these subjects, or those with this beginning.

    Raises Forbidden and InvalidParameter.
    """
    if not caller.is_admin:
        raise Forbidden("Only the role admin may look up names.")
    if bool(ids) == (beginning is not None):
        raise InvalidParameter("q", "give either `q` with the beginning of a name, or `id`")
    if len(ids) > MAX_NAMES:
        raise InvalidParameter("id", f"may be given {MAX_NAMES} times")
    if beginning is None:
        return await known_names(ports, ids)
    return await ports.names.find_names(beginning.strip(), MAX_NAMES)
