"""Trials of routine operations: drains and cancellations."""

from deployment import Broker, CallFailed, Json
from programs import Block
from trial import Interruption, Reply, Trial


class DrainTrial(Trial):
    """From one effect on, withholds all responses until the worker has received SIGTERM."""

    def __init__(self, broker: Broker, seed: int, program: Block, interruption: Interruption) -> None:
        super().__init__(broker, seed, program, interruption)
        self._withheld: list[Reply] = []
        # The entries of the effects that can end only in a draining worker.
        self._late_entries: list[str] = []

    def on_drain(self) -> list[Reply]:
        self.history.drained = True
        # The steps that would release these bodies do not start.
        self._released.update(self._held)
        self._withheld += [reply for replies in self._held.values() for reply in replies]
        self._held.clear()
        return self._withheld

    def _on_effect(self, request: Json) -> list[Reply]:
        name = request["step"]
        if self.interruption.number == len(self.history.effects):
            self.interrupted = self.awaits_drain = True
        if not self.awaits_drain:
            return super()._on_effect(request)
        is_body = self._steps[name.partition(".")[0]]["op"] == "run"
        if is_body and any(entry in request["trace"] for entry in self._late_entries):
            self.history.faults.append(f"a draining worker started the body of {name}")
        if self.history.drained:
            self._released.add(name)
        replies = super()._on_effect(request)
        self._late_entries.append(f"{name}={self.history.effects[-1].value};")
        if self.history.drained:
            return replies
        self._withheld += replies
        return []


class CancelTrial(Trial):
    """Cancels the task during an effect, or while it is suspended."""

    def _on_effect(self, request: Json) -> list[Reply]:
        if self.interruption.kind == "cancel" and self.interruption.number == len(self.history.effects):
            self._cancel()
        if self.interrupted:
            # The step that would release this body may never start.
            self._released.add(request["step"])
        replies = super()._on_effect(request)
        while self.interrupted and self._held:
            replies += self._held.popitem()[1]
        return replies

    def _on_wait(self) -> None:
        if not self.interrupted:
            self._cancel()

    def _cancel(self) -> None:
        self.interrupted = self.history.cancel_requested = True
        try:
            self._broker.call("TaskService/CancelTask", taskId=self.task_id)
        except CallFailed as error:
            # The task can end while one of its abandoned bodies starts.
            if error.code != "failed_precondition":
                raise
