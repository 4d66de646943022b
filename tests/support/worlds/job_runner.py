"""Puts together the parts that run a job."""

from contextlib import asynccontextmanager, closing

from common.domain.jobs.report import Tally
from common.usecases.fetch_file import MarkFiles
from worker.consume import BrokerOutage, consume
from worker.jobs.claimer import Claimer
from worker.jobs.document_files import DocumentFiles
from worker.jobs.fitness import Fitness
from worker.jobs.held_jobs import HeldJobs
from worker.jobs.resume_jobs import Recovery
from worker.jobs.runner import JobRunner
from worker.upkeep.watch_due_work import DueWatcher


def new_claimer(processes):
    return Claimer(HeldJobs(processes), Fitness())


async def process_job(ports, renderer, policy, message, claimer, *, tally=None, recovery=None):
    with closing(DocumentFiles()) as documents:
        runner = JobRunner(
            ports,
            renderer,
            policy,
            claimer,
            marks=MarkFiles(),
            documents=documents,
            tally=tally or Tally(),
            recovery=recovery or Recovery(),
        )
        async with runner.claim(message) as claims:
            if claims:
                await runner.process(claims, message)


class ScriptedRunner:
    """Calls `handle` with each message in place of claiming, so every message is kept until that returns."""

    def __init__(self, handle):
        self._handle = handle

    @asynccontextmanager
    async def claim(self, message):
        await self._handle(message)
        yield []


async def consume_with(handle, source, prefetch, stop, shutdown_seconds=5, fitness=None):
    """Runs the worker's consumer on a script. No poll ever finds a job."""
    outage = BrokerOutage(source, DueWatcher(None).wakeups(None))
    runner = ScriptedRunner(handle)
    await consume(
        source, runner, outage, fitness or Fitness(), stop, prefetch=prefetch, shutdown_seconds=shutdown_seconds
    )
