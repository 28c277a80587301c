"""A handler context that records what the handler reports."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import Any, Unpack

from penstock import _payload
from penstock._context import Context, checked_progress
from penstock._files.handler import HandlerFiles
from penstock._files.models import FileSource
from penstock._files.sources import add_files, check_paths, parse_files
from penstock._files.upload import Uploads
from penstock._modes.mode import BLOCKING, block_on
from penstock._names import suggest_names
from penstock._new_task import NewTask, explain_queue_option, new_task
from penstock._options import EnqueueOptions, fill_spec
from penstock._proto import task_pb2 as task_pb
from penstock._proto import worker_service_pb2 as worker_pb
from penstock._worker.checkpoint import Checkpoint
from penstock._worker.worker_core import CancelReason
from penstock.testing._steps import MemorySteps


class _Nobody(MemorySteps):
    def progress(self, run: Any, percent: float, text: str) -> None: ...
    def log(self, run: Any, line: str) -> None: ...
    def checkpoint(self, run: Any, checkpoint: Checkpoint) -> None: ...


@suggest_names
class FakeContext(Context):
    """A `Context` for calling a handler in a test: `welcome.function(FakeContext(attempt=2), "ada@example.org")`.

    It keeps what the handler says. `cancel` asks the handler to stop.
    """

    __slots__ = ("_files", "_recorded", "enqueued", "lines", "reports", "saved")

    def __init__(
        self,
        *,
        id: str = "0000000000001",
        queue: str = "test",
        type: str = "test",
        attempt: int = 1,
        max_attempts: int = 20,
        headers: Mapping[str, str] | None = None,
        checkpoint: Any = None,
        key: str = "",
        group: str = "",
        tags: Iterable[str] = (),
        files: Mapping[str, FileSource] | None = None,
    ) -> None:
        delivery = worker_pb.Delivery(task_id=id, attempt=attempt, max_attempts=max_attempts, fencing_token=attempt)
        delivery.spec.queue, delivery.spec.type = queue, type
        fill_spec(delivery.spec, {"headers": headers, "key": key, "group": group, "tags": tags})
        if checkpoint is not None:
            delivery.checkpoint = _payload.encode(checkpoint, "checkpoint")[0]
        reporter = _Nobody("FakeContext")
        super().__init__(delivery, reporter, task_pb.Task(task_id=id))
        self._recorded = reporter.outputs[id]
        self._files = reporter.files
        check_paths(sources := parse_files(files or {}))
        add_files(delivery.spec, block_on(Uploads(HandlerFiles(self, BLOCKING)).store_all(queue, sources)))
        self._files.claim(delivery.spec.files)
        self._run.spec.CopyFrom(delivery.spec)
        self.reports: list[tuple[float, str]] = []
        """What `progress` was called with."""
        self.lines: list[str] = []
        """What was logged."""
        self.saved: list[Any] = []
        """Checkpoints."""
        self.enqueued: list[NewTask] = []
        """Tasks that come with the completion."""

    @property
    def output(self) -> list[Any]:
        """The emitted values, as a reader decodes them."""
        return self._recorded.values()

    @property
    def reported_costs(self) -> dict[str, int]:
        return dict(self._recorded.costs)

    @property
    def attached(self) -> dict[str, bytes]:
        """The contents of the output files by name."""
        return {file.name: self._files.content(file) for file in self._files.outputs(self._run)}

    def _blocks_other_handlers(self) -> bool:
        return False

    def cancel(self, reason: CancelReason = "cancelled") -> None:
        self._cancel(reason)

    def progress(self, percent: float, text: str = "") -> None:
        self.reports.append((checked_progress(percent, text), text))

    def log(self, line: str) -> None:
        self.lines.append(line)

    def save_checkpoint(self, value: Any) -> None:
        super().save_checkpoint(value)
        self.saved.append(value)

    @explain_queue_option
    def enqueue(
        self, queue: str | NewTask[Any], type: str | None = None, payload: Any = None, **options: Unpack[EnqueueOptions]
    ) -> None:
        task = new_task(queue, type, payload, options)
        super().enqueue(task)
        self.enqueued.append(task)
