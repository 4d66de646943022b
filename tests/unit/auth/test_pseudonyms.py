"""An operator can find the account behind a hash in the log."""

from types import SimpleNamespace

import pytest

from cli.access.accounts.calls import print_accounts
from common.domain.accounts.payer import ANY_VISITOR, Party, Payer
from common.errors import Overloaded
from gateway.admission import Limit, Shares


async def test_the_list_of_accounts_has_the_hash_of_the_log(capsys):
    async def accounts():
        yield {"account": "alice", "images": 1, "stored_bytes": 1}

    await print_accounts(SimpleNamespace(accounts=accounts))

    assert capsys.readouterr().out.split()[-4:] == ["-", "alice", "(hash", "2bd806c97f0e)"]


@pytest.mark.parametrize(
    ("payer", "logged"),
    [
        (Payer("alice"), "2bd806c97f0e"),
        (Payer("alice", Party.VISITORS), "visitors of 2bd806c97f0e"),
        (Payer("alice", Party.UNSIGNED_VISITORS, "shop"), "source:shop/unsigned visitors of 2bd806c97f0e"),
        (Payer("alice", Party.TICKET_HOLDERS), "ticket holders of 2bd806c97f0e"),
        (Payer("alice", Party.FETCHES), "fetches for 2bd806c97f0e"),
        (ANY_VISITOR, "visitors of *"),
    ],
)
async def test_a_refusal_names_the_busiest_payer_by_that_hash(payer, logged):
    limit = Limit("reads", Shares(1, queue=0))

    async with limit.slot(payer):
        with pytest.raises(Overloaded) as refusal:
            async with limit.slot(payer):
                pass

    assert f"account {logged} has 1 of 1 slots" in refusal.value.reason
