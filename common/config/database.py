"""Settings for PostgreSQL and Redis."""

from typing import Annotated

from pydantic import BaseModel, Field, SecretStr

from common.config.value_parsing import with_scheme


class DatabaseSettings(BaseModel, title="Database", defer_build=True):
    postgres_url: Annotated[SecretStr, with_scheme("postgresql")] = Field(
        SecretStr("postgresql://image_processor:image_processor@localhost:5432/image_processor"),
        description="postgresql://USER:PASSWORD@HOST:PORT/DATABASE",
    )
    postgres_pool_size: int = Field(10, ge=1, le=1000, description="maximum number of database connections of one process")
    redis_url: Annotated[SecretStr, with_scheme("redis")] = Field(
        SecretStr("redis://localhost:6379/0"), description="redis:// or rediss://"
    )
