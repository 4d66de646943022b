"""The logger. It is apart from the metrics, which a command that only calls the API doesn't need."""

import structlog

NAME = "image_processor"
log: structlog.stdlib.BoundLogger = structlog.get_logger(NAME)
