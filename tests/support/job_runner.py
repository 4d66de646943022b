"""Puts together the parts that run a job."""

from common.domain.report import Tally
from common.usecases.fetch_file import MarkFiles
from worker.jobs.claimer import Claimer
from worker.jobs.fitness import Fitness
from worker.jobs.held_jobs import HeldJobs
from worker.jobs.resume_jobs import Recovery
from worker.jobs.runner import JobRunner


def new_claimer(processes):
    return Claimer(HeldJobs(processes), Fitness())


async def process_job(ports, renderer, policy, message, claimer, *, tally=None, recovery=None):
    runner = JobRunner(
        ports, renderer, policy, claimer, marks=MarkFiles(), tally=tally or Tally(), recovery=recovery or Recovery()
    )
    await runner.run(message)
