"""Emulates the ordered history for a broker that has none. See "Older versions" in docs/reference/step-protocol.md."""

from __future__ import annotations

from collections.abc import Callable, Generator
from typing import Any

from penstock._proto import workflow_service_pb2 as pb
from penstock._workflows.history import has_ended

Receive = Callable[[Any], None]
"""Receives a response or an exception."""
Send = Callable[[str, Any, Receive], None]
_Exchange = Generator[tuple[str, Any], Any, Any]


class LegacyBroker:
    def __init__(self, send: Send, first: pb.ReadStepsResponse) -> None:
        """Adds the history to the first response."""
        self._send = send
        self._sequences: dict[str, int] = {}
        self._unstored: dict[str, pb.ApplyStepRequest] = {}
        self._number(list(first.steps), first.history)

    def send(self, method: str, request: Any, receive: Receive) -> None:
        if method == "ReadStepResults":
            self._send(method, request, receive)
            return
        exchange = self._apply(request) if method == "ApplyStep" else self._read_result(request.results_from)

        def advance(response: Any) -> None:
            if isinstance(response, Exception):
                receive(response)
                return
            try:
                self._send(*exchange.send(response), advance)
            except StopIteration as finished:
                receive(finished.value)

        advance(None)

    def _number(self, steps: list[pb.Step], history: pb.StepHistory) -> None:
        for step in sorted(filter(has_ended, steps), key=lambda step: step.end_time.ToNanoseconds()):
            step.sequence = self._sequences.setdefault(step.name, len(self._sequences) + 1)
        history.last_sequence = len(self._sequences)

    def _read_result(self, name: str) -> _Exchange:
        page = yield "ReadStepResults", pb.ReadStepResultsRequest(step=name)
        return pb.ReadStepsResponse(steps=[pb.Step(name=name, result=page.children[0].result)])

    def _apply(self, request: pb.ApplyStepRequest) -> _Exchange:
        for name in request.handled:
            if name in self._unstored:
                yield "ApplyStep", self._unstored[name]
        response = pb.ApplyStepResponse()
        if request.HasField("poll"):
            response.ended.extend(filter(has_ended, (yield "ReadSteps", pb.ReadStepsRequest()).steps))
            self._number(list(response.ended), response.history)
            return response
        step = pb.Step(name=request.name, kind=pb.STEP_KIND_RUN, state=pb.STEP_STATE_PENDING, origin=request.origin)
        if request.run.HasField("error"):
            self._unstored[request.name] = request
            step.state = pb.STEP_STATE_FAILED
        elif not request.HasField("start"):
            step = (yield "ApplyStep", request).step
        response.step.CopyFrom(step)
        self._number([response.step], response.history)
        return response
