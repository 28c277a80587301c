"""Registered handlers: how a function is called for a task."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any, Literal, get_args

from penstock._codecs.base import UnknownChoice
from penstock._codecs.hazards import Dropped, dropped_fields
from penstock._context import Context
from penstock._handlers.signature import Signature as Signature
from penstock._options import POSITIONAL_HEADER, check_name
from penstock._outcome import Reject, Retry
from penstock.errors import InvalidArgument, PayloadError

Where = Literal["thread", "loop", "process"]
UnknownFields = Literal["fail", "ignore", "reject"]

_NAMED_FIELDS_MAX = 10


class _WrongPayload(Reject):
    """It is not what the handler takes, and will not be at the next attempt."""


class _NewerPayload(Retry):
    """It has something that this handler does not know. An upgraded worker may get the next attempt."""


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
        unknown_fields: UnknownFields = "fail",
    ) -> None:
        check_name(type, "type")
        if max_concurrency < 0:
            raise InvalidArgument(f"{type}: max_concurrency must be 1 or more", field="max_concurrency")
        if unknown_fields not in get_args(UnknownFields):
            problem = f"must be fail, ignore or reject, got {unknown_fields!r}"
            raise InvalidArgument(f"{type}: unknown_fields {problem}", field="unknown_fields")
        self.unknown_fields = unknown_fields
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
        dropped: list[Dropped] = []
        token = dropped_fields.set(dropped)
        try:
            positional, named = self.signature.read(context.payload, context.content_type)
        except PayloadError as error:
            if isinstance(error, UnknownChoice) and self.unknown_fields != "reject":
                raise _NewerPayload(f"{error}; upgrade the worker") from None
            self._on_unknown_fields(dropped, f"{error}; ")
            raise _WrongPayload(str(error)) from None
        finally:
            dropped_fields.reset(token)
        if dropped:
            self._on_unknown_fields(dropped)
        if self.signature.decorated:
            count = context._delivery.spec.headers.get(POSITIONAL_HEADER, "")
            positional = self.signature.take_positional(named, int(count) if count.isdecimal() else 0)
        if not self.signature.wants_context:
            return positional, named
        context._is_argument = True
        return (context, *positional), named

    def _on_unknown_fields(self, dropped: list[Dropped], prefix: str = "") -> None:
        rejects = self.unknown_fields == "reject"
        fields = sorted({each.name for each in dropped if rejects or not each.by_convention})
        if not fields:
            return
        names = ", ".join(f"{name!r:.100}" for name in fields[:_NAMED_FIELDS_MAX])
        problem = f"{prefix}the payload has unknown fields: {names}"
        if rejects:
            raise _WrongPayload(problem) from None
        # The consumer of an event declares only the fields that it needs.
        if self.unknown_fields == "fail" and not self.type.startswith("penstock.task."):
            remedy = 'upgrade the worker, or set unknown_fields="ignore" to drop them'
            raise _NewerPayload(f"{problem}; {remedy}") from None
