"""Prints what a version offers, as JSON: for each route, command, metric and so on, the facts that users may rely on.

It runs on the last release and on today's code, so it imports only what both have.
"""

import asyncio
import inspect
import json
import re
import sys
import tempfile
from annotationlib import Format
from importlib import import_module
from pathlib import Path

import typer
from fastapi.routing import iter_route_contexts
from prometheus_client import REGISTRY

import cli.main
from cli.one_process.settings import standalone_settings
from common.wiring import open_dev_issuer, open_ports
from gateway.app import create_app

ROOT = Path(cli.main.__file__).parents[1]
TYPED_PATHS = (
    "scripts/*",
    "docker-compose*.yml",
    "Dockerfile*",
    "k8s/*.yaml",
    "accounts/*",
    "keycloak/*",
    "rabbitmq/*",
)


def commands(command, name):
    facts = [
        flag for each in command.params if each.param_type_name == "option" for flag in each.opts + each.secondary_opts
    ]
    facts += [f"${each.envvar}" for each in command.params if each.envvar]
    arguments = [each for each in command.params if each.param_type_name == "argument"]
    facts += [f"argument {place}{'...' * (each.nargs < 0)}" for place, each in enumerate(arguments)]
    # A call with two arguments still works when the second one becomes optional.
    required = sum(each.required for each in command.params)
    optional = sum(not each.required for each in arguments)
    yield f"command {name}", [*facts, *(f"{count} required" for count in range(required, required + optional + 1))]
    for word, below in getattr(command, "commands", {}).items():
        yield from commands(below, f"{name} {word}")


def metrics():
    for collector in REGISTRY._collector_to_names:  # nothing public has the label names of a metric without samples
        for family in collector.collect():
            if family.name.startswith("image_processor"):
                labels = [f"{name}={value}" for each in family.samples for name, value in each.labels.items()]
                yield f"metric {family.name}", [family.type, *getattr(collector, "_labelnames", ()), *labels]


def signature(function):
    parameters = inspect.signature(function, annotation_format=Format.STRING).parameters.values()
    yield f"requires {[each.name for each in parameters if each.default is each.empty]}"
    for place, each in enumerate(parameters):
        yield each.name
        if each.kind is each.VAR_KEYWORD:
            # No caller depends on the place of `**options`, but the records have it, and a new keyword moves it back.
            yield from (f"{each.name} at {earlier}" for earlier in range(place + 1))
        elif each.kind is not each.KEYWORD_ONLY:
            yield f"{each.name} at {place}"


def client():
    if not (ROOT / "client").exists():
        return
    package = import_module("image_processor_client")
    for name in package.__all__:
        thing = getattr(package, name)
        if not inspect.isclass(thing):
            yield f"client {name}", signature(thing) if inspect.isfunction(thing) else []
            continue
        bases = [f"is {base.__name__}" for base in thing.__mro__ if issubclass(base, Exception)]
        yield f"client {name}", [*bases, *inspect.get_annotations(thing)]
        for method, function in inspect.getmembers(thing, inspect.isfunction):
            if method.endswith("__") or not method.startswith("_"):
                yield f"client {name}.{method}", signature(function)


def plugins():
    if not (ROOT / "image_processor_plugin").exists():
        return
    module = import_module("image_processor_plugin")
    yield "plugin group", [import_module("common.runtime.plugins").GROUP]
    for name in module.__all__:
        thing = getattr(module, name)
        fields = inspect.get_annotations(thing)
        yield f"plugin {name}", [*fields, *(f"{field} is optional" for field in fields if hasattr(thing, field))]
        for method, function in inspect.getmembers(thing, inspect.isfunction):
            if method == "__init__" or not method.startswith("_"):
                yield f"plugin {name}.{method}", signature(function)


def shape(schema):
    """Yields the names of the schemas that it refers to, and its fields and values."""
    if "$ref" in schema:
        yield schema["$ref"].rpartition("/")[2]
    yield from map(str, schema.get("enum", ()))
    yield from (f".{field}" for field in schema.get("properties", ()))


def contents(body):
    for media_type, content in body.get("content", {}).items():
        yield media_type
        yield from (f"{media_type} {fact}" for fact in shape(content.get("schema", {})))


def description(document):
    for name, schema in document["components"]["schemas"].items():
        yield f"schema {name}", shape(schema)
    for path, operations in document["paths"].items():
        for method, operation in operations.items():
            name = f"openapi {method.upper()} {path}"
            parameters = [f"{each['in']} {each['name']}" for each in operation.get("parameters", ())]
            logins = [f"login {scheme}" for each in operation.get("security", ()) for scheme in each]
            yield (
                name,
                [f"id {operation['operationId']}", *parameters, *logins, *contents(operation.get("requestBody", {}))],
            )
            for status, response in operation["responses"].items():
                yield f"{name} {status}", [*response.get("headers", ()), *contents(response)]


def routes(app):
    for route in iter_route_contexts(app.routes):
        for method in route.methods or ["GET"]:
            yield f"route {method} {re.sub(r'{.*?}', '{}', route.path.replace('{realm}', 'ImageProcessor'))}", []


async def offer(data):
    settings = standalone_settings(3000, data)
    issuer = open_dev_issuer(settings)
    async with open_ports(settings, issuer) as ports:
        app = create_app(settings, ports, issuer)
    return [
        *routes(app),
        *description(app.openapi()),
        *commands(typer.main.get_command(cli.main.app), "image-processor"),
        *(
            (f"setting {name}", [] if field.is_required() else ["optional"])
            for name, field in type(settings).model_fields.items()
        ),
        *metrics(),
        *client(),
        *plugins(),
        *(
            (f"path {path.relative_to(ROOT)}", [])
            for pattern in TYPED_PATHS
            for path in ROOT.glob(pattern)
            if path.is_file()
        ),
    ]


if __name__ == "__main__":
    with tempfile.TemporaryDirectory() as folder:
        found = {subject: sorted(set(facts)) for subject, facts in asyncio.run(offer(Path(folder)))}
    sys.stdout.write(
        "{\n"
        + ",\n".join(f"{json.dumps(subject)}: {json.dumps(found[subject])}" for subject in sorted(found))
        + "\n}\n"
    )
