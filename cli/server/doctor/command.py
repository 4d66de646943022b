"""`image-processor doctor`: one line for each service that an installation needs, with advice if something is wrong.

This module chooses the examinations (checks) that suit the installation, and prints their findings. The choice depends
on `settings.mode`:

- "distributed": separate gateways and workers, with PostgreSQL and the other services.
- "server": `serve`, one process with a data folder.
- "embedded": `standalone`, like `serve` but for trying things out, and with a built-in token issuer.
"""

import json
from collections.abc import Mapping
from dataclasses import asdict
from functools import partial
from pathlib import Path

import typer

from cli.installation import default_server_folder
from cli.one_process.settings import service_using
from cli.server.doctor.certificates import tls_endpoints
from cli.server.doctor.examine import examine
from cli.server.doctor.examine_ageing import examine_ageing
from cli.server.doctor.examine_issuer import examine_issuer
from cli.server.doctor.examine_link_keys import examine_link_key_file, examine_link_keys
from cli.server.doctor.examine_machine import (
    examine_face_models,
    examine_kernels,
    examine_packages,
    examine_sandbox,
    examine_server,
    has_only_gateway,
    list_plugins,
)
from cli.server.doctor.examine_marker import examine_marker
from cli.server.doctor.examine_network import examine_encryption, examine_public_store
from cli.server.doctor.examine_readers import examine_readers
from cli.server.doctor.examine_retention import examine_retention
from cli.server.doctor.examine_set_aside import examine_set_aside
from cli.server.doctor.examine_source import examine_source
from cli.server.doctor.examine_uploads import examine_upload_link
from cli.server.doctor.finding import TIME_LIMIT_SECONDS, Examination, Finding, Grade
from common.config.settings import Settings, load
from common.domain.sources.source import Source
from common.ports import Ports
from common.ports.blob_store import Bucket
from common.runtime.plugins import plugin_names
from common.wiring import open_ports
from gateway.url_settings import served_sources

COLOURS = {Grade.OK: typer.colors.GREEN, Grade.WARNING: typer.colors.YELLOW, Grade.FAILED: typer.colors.RED}


def running_data_folder() -> Path | None:
    """Returns the data folder to examine when `--data` is missing, and tells the user about the choice.

    That is DATA_DIR if `serve` has used it, or if `standalone` is running on it. Returns None, which stands for the
    distributed services, if neither is so or if POSTGRES_URL is set.
    """
    server_folder = default_server_folder()
    if server_folder:
        return server_folder
    settings = load()
    if "postgres_url" in settings.model_fields_set or settings.environment == "production":
        return None
    address = service_using(settings.data_dir)
    if not address:
        return None
    typer.echo(f"Checking the standalone service at {address}, as with --data {settings.data_dir}.", err=True)
    return settings.data_dir


async def run_doctor(settings: Settings, *, as_json: bool) -> bool:
    """Examines the installation, and prints the findings. Returns False if an examination has failed.

    Raises WrongConfiguration if a gateway would refuse the sources or the settings of the dialects.
    """
    sources = served_sources(settings)
    examinations = _mode_examinations(settings) | await _machine_examinations(settings)
    async with open_ports(settings, sources=sources.values()) as ports:
        examinations |= _storage_examinations(settings, sources, ports)
        findings = await examine(
            ports,
            TIME_LIMIT_SECONDS,
            *examinations.items(),
            without=_inapplicable_examinations(settings),
            advice_overrides=_data_folder_advice(settings),
        )
        # These run after the others, so a shorter limit keeps a hanging service from doubling the wait.
        findings += await examine_ageing(ports, tls_endpoints(settings), TIME_LIMIT_SECONDS / 3)

    for finding in findings:
        if as_json:
            typer.echo(json.dumps(asdict(finding), ensure_ascii=False))
        else:
            _print_finding(finding)

    failed = {finding.what for finding in findings if finding.level is Grade.FAILED}
    # Outside production, a user without a database has probably run `standalone`, and forgotten --data.
    may_mean_standalone = settings.mode == "distributed" and settings.environment != "production"
    if "database" in failed and may_mean_standalone and not as_json:
        typer.echo(
            "\n`standalone` needs none of these services. To check it, run: image-processor doctor --data ITS_FOLDER",
            err=True,
        )
    return not failed


def _mode_examinations(settings: Settings) -> dict[str, Examination]:
    """Returns the examinations that the mode and the services' addresses call for."""
    examinations: dict[str, Examination] = {}
    if settings.mode == "server":
        examinations["server"] = partial(examine_server, settings)
        examinations["link key"] = partial(examine_link_key_file, settings)
    if settings.has_issuer and not settings.is_standalone:
        examinations["issuer"] = partial(examine_issuer, settings)
    if settings.mode == "distributed":
        examinations["encryption"] = partial(examine_encryption, settings)
        examinations["readers"] = partial(examine_readers, settings)
    if settings.minio_public_endpoint and settings.uses_s3:
        examinations["download URLs"] = partial(examine_public_store, settings)
    return examinations


async def _machine_examinations(settings: Settings) -> dict[str, Examination]:
    """Returns the examinations of what is installed on this machine."""
    examinations: dict[str, Examination] = {"face models": partial(examine_face_models, settings)}
    if not await has_only_gateway(settings):
        examinations["packages"] = examine_packages
        examinations["kernels"] = examine_kernels
        examinations["sandbox"] = examine_sandbox
    if plugin_names():
        examinations["plugins"] = list_plugins
    return examinations


def _storage_examinations(settings: Settings, sources: Mapping[str, Source], ports: Ports) -> dict[str, Examination]:
    """Returns the examinations that use the sources, the object store or the database."""
    examinations: dict[str, Examination] = {}
    for name, origin in ports.origins.items():
        examinations[f"source {name}"] = partial(examine_source, settings, sources[name], origin, ports.paths)
    if ports.blobs.upload_origin(Bucket.RAW):
        web_origins = sorted({*settings.cors_origins, settings.own_origin})
        # The upload address may be reachable only by clients. Let the request time out first, which gives a warning,
        # because exceeding the examination's own time limit would count as a failure.
        examinations["direct uploads"] = partial(
            examine_upload_link, ports.blobs, settings.tls_ca_file, TIME_LIMIT_SECONDS / 2, web_origins
        )
    # The marker is an object that says which database the object store belongs to.
    examinations["marker"] = partial(examine_marker, ports)
    if settings.mode == "distributed":
        examinations["link key"] = partial(examine_link_keys, settings, ports)
    rules = settings.retention_rules()
    if settings.is_one_process or rules:
        examinations["retention"] = partial(examine_retention, ports, rules, has_one_clock=settings.is_one_process)
    # Originals that the database doesn't know are set aside for a while before they are deleted.
    examinations["set aside"] = partial(examine_set_aside, settings, ports.blobs)
    return examinations


def _inapplicable_examinations(settings: Settings) -> list[str]:
    """Returns the names of the usual examinations whose service this installation doesn't have."""
    if settings.is_standalone:
        return ["queue"]
    names = []
    if settings.mode == "server":
        # The queue and the cache are in the server's memory, and SQLite uses this machine's clock.
        names += ["clock", "queue", "cache"]
    if not settings.has_issuer:
        names.append("identity provider")
    return names


def _data_folder_advice(settings: Settings) -> dict[str, str]:
    """Returns advice for `serve`, by examination. It replaces the default advice, which is on PostgreSQL and S3."""
    if settings.mode != "server":
        return {}
    advice = {"database": "Can this user write to the data folder and its images.db, and has the disk room?"}
    if settings.files_are_on_this_disk:
        advice["object store"] = "Can this user write to blobs/ in the data folder, and has the disk room?"
    return advice


def _print_finding(finding: Finding) -> None:
    level = typer.style(f"{finding.level:<8}", fg=COLOURS[finding.level])
    typer.echo(f"{level} {finding.what:<18} {finding.detail} ({finding.seconds * 1000:.0f} ms)")
    if finding.advice and finding.level is not Grade.OK:
        indent = " " * 27  # The width of the first two columns, so that the advice stands below the detail.
        typer.echo(f"{indent} → {finding.advice}")
