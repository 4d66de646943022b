"""Reads an upload's options from JSON, as tickets, direct uploads and imports send them."""

from dataclasses import replace
from typing import Any

from fastapi import Request
from pydantic import BaseModel, ConfigDict, Field, StrictBool

from common.config.settings import Settings
from common.domain.accounts.principal import Principal
from common.domain.images.image import DEFAULT_NAME, Priority
from common.domain.images.label_checks import checked_key, checked_metadata, checked_tags, checked_window
from common.domain.images.labels import Labels
from common.domain.images.upload_options import UploadOptions, checked_original_size, checked_priority
from gateway.http.json_bodies import json_body
from gateway.http.multipart import FORM_ALLOWANCE_BYTES
from gateway.requests.parameters import DESCRIBED
from gateway.requests.uploads import FIELDS, checked_renditions, sent_names
from gateway.requests.windows import PRIVATE, PUBLIC_FROM, PUBLIC_UNTIL, Edge

REPLACE = "if an image with another file or other steps has the key, this one takes it over once it is completed"
UNCOVER = "take the key even if the image that has it hides an area or faces, and this one doesn't"
RESPECT_TRASH = "refuse a file that you have trashed, or that left this key while it had a window or hid something"
ORIGINAL_SIZE = "for a TIFF whose pixels aren't square: its size in pixels, as in 1728x1100, if it is to keep that"


class OptionsRequest(BaseModel):
    model_config = ConfigDict(extra="forbid")

    processing: str | None = Field(None, json_schema_extra=DESCRIBED)
    renditions: dict[str, str] | None = Field(
        None, max_length=FIELDS.texts["rendition"], description="for each name its steps, or @ and the name of a preset"
    )
    priority: str | None = Field(None, json_schema_extra={"enum": [*Priority, None]})
    tags: list[str] | None = None
    metadata: dict[str, Any] | None = None
    public_from: Edge = Field(None, description=PUBLIC_FROM)
    public_until: Edge = Field(None, description=PUBLIC_UNTIL)
    private: StrictBool | None = Field(None, description=PRIVATE)

    def checked(self, caller: Principal, settings: Settings) -> UploadOptions:
        """Checks the fields, and returns them as an upload's options.

        Raises what `options_of` does for the same fields of a form.
        """
        priority = checked_priority(self.priority or Priority.NORMAL, caller, settings.high_priority_role)
        first = [(DEFAULT_NAME, self.processing)] if self.processing and self.processing.strip() else []
        asked = [*first, *(self.renditions or {}).items()]
        return UploadOptions(
            renditions=checked_renditions(asked, settings),
            is_default=not asked,
            sent_names=sent_names(asked),
            priority=priority,
            labels=Labels(
                tags=checked_tags(self.tags or ()),
                metadata=checked_metadata(self.metadata),
                private=self.private,
            ).with_window(checked_window(self.public_from, self.public_until)),
        )


class ImageRequest(OptionsRequest):
    """The options of one picture."""

    filename: str | None = Field(None, max_length=4096)
    key: str | None = Field(None, description="your own, unique name for the image")
    replace: StrictBool | None = Field(None, description=REPLACE)
    uncover: StrictBool | None = Field(None, description=UNCOVER)
    respect_trash: StrictBool | None = Field(None, description=RESPECT_TRASH)
    original_size: str | None = Field(None, description=ORIGINAL_SIZE)

    def checked(self, caller: Principal, settings: Settings) -> UploadOptions:
        return replace(
            super().checked(caller, settings),
            key=checked_key(self.key),
            replace=bool(self.replace),
            uncovers=bool(self.uncover),
            respects_trash=bool(self.respect_trash),
            original_size=checked_original_size(self.original_size),
        )


class ImportRequest(ImageRequest):
    url: str = Field(description="where the picture is; IMPORT_HOSTS has to allow its host")


async def read_json[M: BaseModel](request: Request, model: type[M]) -> M:
    """The options may be as long as in a form."""
    return await json_body(request, model, FORM_ALLOWANCE_BYTES)
