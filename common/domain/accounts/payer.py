"""A *payer* is whom a gateway's limits charge for a request. Each payer gets its own share of every limit."""

from enum import StrEnum
from typing import NamedTuple


class Party(StrEnum):
    """The kinds of payer. The value stands before the payer's name in the log, and in the keys of rates."""

    ACCOUNT = ""

    # These are named after an owner. Anybody can be one of them, so they take none of the owner's own slots.
    VISITORS = "visitors of "  # of links and signed URLs
    UNSIGNED_VISITORS = "unsigned visitors of "
    TICKET_HOLDERS = "ticket holders of "  # all together, because a shop gives anybody as many tickets as they ask for
    FETCHES = "fetches for "  # apart from the visitors, so that a flood of fetches doesn't delay signed links

    TICKET = "ticket "
    SOURCE = "source "
    STRANGERS = "strangers of "  # the clients of a source that have one IP address


class Payer(NamedTuple):
    """A party with its own share of the limits, such as `Payer("alice", Party.VISITORS)`.

    Attributes:
        source: Gives the party a further share for this source alone.
    """

    name: str
    party: Party = Party.ACCOUNT
    source: str = ""

    def __str__(self) -> str:
        text = self.party + self.name
        return f"source:{self.source}/{text}" if self.source else text


# These pay until the owner of the image or ticket is known.
ANY_VISITOR = Payer("*", Party.VISITORS)
ANY_TICKET_HOLDER = Payer("*", Party.TICKET_HOLDERS)
