"""Chooses the format in which traces pass between programs. Every command does so, so this imports no library."""

import os


def propagate_w3c_alone() -> None:
    """Must run before FastAPI is imported.

    FastAPI loads the propagators in OTEL_PROPAGATORS even without traces, and fails if one isn't installed.
    """
    os.environ["OTEL_PROPAGATORS"] = "tracecontext"
