"""The replies to calls, as futures that either mode can wait for."""

from __future__ import annotations

import contextlib
from concurrent.futures import Future, InvalidStateError
from typing import Any

from penstock._modes.mode import Mode
from penstock._rpc.calls import Call, Calls, GivesUp, Method


class Reply(Future[Any]):
    """Its result is a response or an Error. Cancelling it cancels its call."""

    call: Call | None = None

    def resolve(self, answer: Any) -> None:
        with contextlib.suppress(InvalidStateError):  # it was cancelled
            self.set_result(answer)

    def cancel(self) -> bool:
        if (cancelled := super().cancel()) and self.call is not None:
            self.call.cancel()
        return cancelled

    async def receive(self, mode: Mode) -> Any:
        """Returns the response, or raises the error."""
        try:
            answer = await mode.wait(self)
        finally:
            self.cancel()
        if isinstance(answer, Exception):
            raise answer
        return answer


def start_call(
    calls: Calls, method: Method[Any], request: bytes, deadline: float, gives_up: GivesUp | None = None
) -> Reply:
    reply = Reply()
    # A lasting reference cycle would keep the request and the response in memory until a garbage collection.
    unanswered = [reply]
    reply.call = calls.start(method, request, deadline, lambda answer: unanswered.pop().resolve(answer), gives_up)
    return reply
