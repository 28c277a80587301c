import json
import os
from typing import Any

from django.tasks import task


@task
def add(a: int, b: int) -> int:
    return a + b


@task
async def add_async(a: int, b: int) -> int:
    return a + b


@task
def parse(text: str) -> Any:
    return json.loads(text)


@task
def pid() -> int:
    return os.getpid()


@task(backend="retrying")
def not_json() -> object:
    return object()


@task(backend="retrying", takes_context=True)
def third_time(context: Any) -> Any:
    if context.attempt < 3:
        raise OSError("not yet")
    return context.task_result.id


@task
def by_number() -> dict[int, str]:
    return {1: "one"}
