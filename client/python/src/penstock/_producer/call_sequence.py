"""Runs a generator that yields calls, so that the synchronous and the asyncio client share its logic."""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Generator
from typing import Any, cast

from penstock.errors import Error


def run[S, T](steps: Generator[S, Any, T], do: Callable[[S], Any]) -> T:
    try:
        operation = next(steps)
        while True:
            try:
                result = do(operation)
            except Error as error:
                operation = steps.throw(error)
            else:
                operation = steps.send(result)
    except StopIteration as finished:
        return cast(T, finished.value)


async def run_async[S, T](steps: Generator[S, Any, T], do: Callable[[S], Awaitable[Any]]) -> T:
    try:
        operation = next(steps)
        while True:
            try:
                result = await do(operation)
            except Error as error:
                operation = steps.throw(error)
            else:
                operation = steps.send(result)
    except StopIteration as finished:
        return cast(T, finished.value)
