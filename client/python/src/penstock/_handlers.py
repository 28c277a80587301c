"""Registered handlers: how a function is called for a task."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any, Literal

from penstock._context import Context
from penstock._options import POSITIONAL_HEADER, check_name
from penstock._outcome import Reject
from penstock._signature import Signature as Signature
from penstock.errors import InvalidArgument, PayloadError

Where = Literal["thread", "loop", "process"]


class _WrongPayload(Reject):
    """It is not what the handler takes, and will not be at the next attempt."""


class Handler:
    """A function that handles tasks of one type."""

    def __init__(
        self,
        type: str,
        function: Callable[..., Any],
        signature: Signature,
        *,
        where: Where = "thread",
        max_concurrency: int = 0,
        batch_size: int = 0,
        batch_wait: float = 0.0,
        kill_grace: float = 5.0,
    ) -> None:
        check_name(type, "type")
        if max_concurrency < 0:
            raise InvalidArgument(f"{type}: max_concurrency must be 1 or more", field="max_concurrency")
        self.type = type
        self.function = function
        self.signature = signature
        self.where = where
        self.max_concurrency = max_concurrency
        self.is_batch = batch_size > 0
        self.batch_size = batch_size
        self.batch_wait = batch_wait
        self.kill_grace = kill_grace

    def arguments(self, context: Context) -> tuple[tuple[Any, ...], dict[str, Any]]:
        try:
            positional, named = self.signature.read(context.payload, context.content_type)
        except PayloadError as error:
            raise _WrongPayload(str(error)) from None
        if self.signature.decorated:
            count = context._delivery.spec.headers.get(POSITIONAL_HEADER, "")
            positional = self.signature.take_positional(named, int(count) if count.isdecimal() else 0)
        return ((context, *positional), named) if self.signature.wants_context else (positional, named)
