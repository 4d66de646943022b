"""`image-processor jobs`: lists, retries and cancels jobs. It needs only the database."""

from cli.help import Commands

app = Commands("List, retry and cancel jobs.")
