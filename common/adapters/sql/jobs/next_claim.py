"""Claims the jobs that the scheduler picks next. claim.py has the statements, and explains them."""

from contextlib import suppress

from common.adapters.sql.connections.database import Database
from common.adapters.sql.connections.prepared import Parameters, Steps
from common.adapters.sql.jobs.claim import (
    choose_next,
    choosing_next,
    claiming_chosen,
    claiming_next,
    trading_turns,
)
from common.adapters.sql.jobs.job_change import ChangedJob, JobChange
from common.domain.jobs.job import Job
from common.errors import Unavailable


class NextClaim:
    """Has its statements built for one combination of the options of `choose_next`."""

    def __init__(self, db: Database, *, of_lane: bool, with_followers: bool) -> None:
        choice = choose_next(db, of_lane=of_lane, with_followers=with_followers)
        self._db = db
        self._trading_turns = db.prepared(trading_turns())
        if db.is_postgres:
            self._claiming = JobChange(db, claiming_next(db, choice))
        else:
            self._choosing = db.prepared(choosing_next(choice))
            self._claiming = JobChange(db, claiming_chosen(db))

    async def run(self, parameters: Parameters) -> list[Job]:
        """Returns the claimed jobs in the order of their turns."""
        if self._db.is_postgres:
            claimed = await self._claiming.run(parameters)
        else:
            claimed = await self._db.run(lambda: self._choose_and_claim(parameters))
        if not claimed:
            return []

        claimed.sort(key=lambda each: (each.row["follower_turn"] or 0, each.job.id))
        leader = claimed[0].row
        if leader["turn_to_trade"] is not None:
            await self._trade_turns(leader["account"], leader["turn_to_trade"])
        return [each.job for each in claimed]

    def _choose_and_claim(self, parameters: Parameters) -> Steps[list[ChangedJob]]:
        """For SQLite. Adds the chosen turns to each job's row, where PostgreSQL returns them."""
        claimed = []
        chosen_rows = yield self._choosing, parameters
        for chosen in chosen_rows:
            changed = yield from self._claiming.steps({"job_id": chosen["id"], "due_in": parameters["due_in"]})
            claimed += [ChangedJob(job, {**row, **chosen}, image_row) for job, row, image_row in changed]
        return claimed

    async def _trade_turns(self, lane: str, turn: int) -> None:
        # The job is claimed already and must reach the worker. A failed trade only gives its lane one extra turn.
        with suppress(Unavailable):
            await self._db.rows(self._trading_turns, {"of_lane": lane, "of_turn": turn})
