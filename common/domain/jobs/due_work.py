"""The kinds of work that workers look for in the database."""

from enum import StrEnum


class DueWork(StrEnum):
    """JOBS: a job is due for a message, or a deletion is due.

    WAITING: a job waits for a worker, so its message may be lost.
    FILES: a file is due to be read for its embedded facts.
    """

    JOBS = "jobs"
    WAITING = "waiting"
    DELIVERIES = "deliveries"
    ERASURES = "erasures"
    FILES = "files"
