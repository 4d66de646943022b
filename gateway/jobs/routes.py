"""Routes by which an admin sees and steers the jobs."""

from fastapi import APIRouter

from gateway.problems import DOCUMENTED


def jobs_router() -> APIRouter:
    router = APIRouter(tags=["System"], responses=DOCUMENTED)
    return router
