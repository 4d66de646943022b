"""Builds /openapi.json: the document that FastAPI makes of the routes, and what FastAPI can't know."""

from collections.abc import Iterator
from typing import Literal

from fastapi import FastAPI
from fastapi.routing import APIRoute
from pydantic import BaseModel

from common.ports.issuer import Endpoints
from gateway.http.negotiation import JSON
from gateway.http.public_path import path_of
from gateway.pages.api_docs import realm_scheme
from gateway.pages.openapi_generators import adapt_to_generators
from gateway.pages.openapi_responses import Json, add_problems, add_request_headers, add_response_headers, response_of
from gateway.pages.request_examples import REQUEST_EXAMPLES

# This upload takes only a form. Where JSON is allowed too, most generated clients send that, without the file.
FORM_UPLOAD = "/api/v1/upload"
# What /docs begins with: the method, the path, the summary and the aliases.
FIRST_STEPS = (
    ("post", "/api/v1/images", "Upload or import a picture", (FORM_UPLOAD, "/upload")),
    ("get", "/api/v1/images/{id}/status", "Read its status", ("/status/{id}",)),
    ("get", "/api/v1/images/{id}/content", "Download the result", ("/image/{id}",)),
)


class Health(BaseModel):
    status: Literal["ok"]


class ReadinessReport(BaseModel):
    status: Literal["ok", "degraded", "unavailable"]
    checks: dict[str, str]


class DescribedApi(FastAPI):
    def openapi(self) -> Json:
        if self.openapi_schema:
            return self.openapi_schema

        document = super().openapi()
        settings = self.state.gateway.settings
        if public_path := path_of(settings.base_url):
            document["servers"] = [{"url": public_path}]
        if settings.has_issuer:
            _add_realm(document, realm_scheme(settings, Endpoints.of_realm(settings.issuer)))

        self._name_operations(document)
        for method, path, operation in _operations(document):
            _describe_operation(method, path, operation)
        _describe_health(document)
        _describe_rendition(document)

        for _, _, operation in _operations(document):
            adapt_to_generators(operation)
        _arrange(document)
        return document

    def _name_operations(self, document: Json) -> None:
        """Makes each route's name the id of its operations."""
        for route in self.routes:
            if isinstance(route, APIRoute) and route.include_in_schema:
                for method in route.methods or ():
                    document["paths"][route.path_format][method.lower()]["operationId"] = route.name


def _operations(document: Json) -> Iterator[tuple[str, str, Json]]:
    for path, operations in document["paths"].items():
        for method, operation in operations.items():
            yield method, path, operation


def _add_realm(document: Json, scheme: Json) -> None:
    """Offers the issuer's login first, wherever a token is needed."""
    components = document["components"]
    components["securitySchemes"] = {"realm": scheme, **components["securitySchemes"]}
    for _, _, operation in _operations(document):
        if "security" in operation:
            operation["security"].insert(0, {"realm": []})


def _describe_operation(method: str, path: str, operation: Json) -> None:
    operation["summary"] = operation["summary"].capitalize()
    # An upload's aliases still have its id here, and take no JSON.
    json_body = operation.get("requestBody", {}).get("content", {}).get(JSON)
    if json_body and operation["operationId"] in REQUEST_EXAMPLES:
        json_body["example"] = REQUEST_EXAMPLES[operation["operationId"]]
    add_problems(method, path, operation)
    add_response_headers(method, operation)
    add_request_headers(operation)


def _describe_health(document: Json) -> None:
    for path, status, model, meaning in (
        ("/health", "200", Health, "The process is running"),
        ("/health/ready", "200", ReadinessReport, "Ready"),
        ("/health/ready", "503", ReadinessReport, "Not ready"),
    ):
        document["components"]["schemas"][model.__name__] = model.model_json_schema()
        document["paths"][path]["get"]["responses"][status] = response_of(meaning, JSON, model.__name__)


def _describe_rendition(document: Json) -> None:
    """Says that reading a rendition can return the same resource as making it."""
    rendition = document["paths"]["/api/v1/images/{id}/renditions/{name}"]
    rendition["get"]["responses"]["200"]["content"] |= rendition["put"]["responses"]["200"]["content"]


def _arrange(document: Json) -> None:
    """Puts the first steps first, and their aliases last."""
    paths = document["paths"]
    tags = [tag for _, _, operation in _operations(document) for tag in operation.get("tags", ())]
    for method, path, summary, aliases in FIRST_STEPS:
        # Only /docs makes a tag of this. With a second tag, generators declare the operation twice.
        paths[path][method] |= {"summary": summary, "x-docs-tag": "First steps"}
        for alias in aliases:
            paths[alias][method] |= {"summary": f"Alias of {path}", "tags": ["Aliases"]}
            paths[alias][method]["operationId"] += "_alias"
    # Postman and Bruno ignore the first steps. They begin with the first path, and name a request after its summary.
    paths[FORM_UPLOAD]["post"] |= {"summary": "Upload a picture", "operationId": "upload_form"}
    first = [FORM_UPLOAD, *(path for _, path, _, _ in FIRST_STEPS)]
    document["paths"] = {path: paths[path] for path in first} | paths
    document["tags"] = [
        {"name": name} for name in dict.fromkeys(("First steps", "Uploads", "Images", *tags, "Aliases"))
    ]
