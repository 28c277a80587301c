"""The file calls of a handler, which use its lease."""

from __future__ import annotations

import contextlib
import threading
from collections.abc import Iterator
from typing import TYPE_CHECKING, Any

from penstock._files.channel import Channel
from penstock._files.download import Download, save
from penstock._files.models import Destination, File, FileSource, StoredFile
from penstock._files.sources import check_paths, parse_source, to_file, to_message
from penstock._files.upload import Uploads
from penstock._modes.mode import AWAITING, BLOCKING, Mode
from penstock._modes.replies import Reply
from penstock._outcome import Cancelled, FileRejected, MissingFile
from penstock._proto import file_service_pb2 as pb
from penstock._workflows.call import Body, enclosing_step
from penstock.errors import Aborted, FailedPrecondition, InvalidArgument, NotFound

if TYPE_CHECKING:
    from penstock._context import Context

_attaching_lock = threading.RLock()


class HandlerFiles(Channel):
    def __init__(self, context: Context, mode: Mode) -> None:
        super().__init__(mode)
        self._context = context

    @classmethod
    def blocking(cls, context: Context, method: str) -> HandlerFiles:
        if context._blocks_other_handlers():
            raise FailedPrecondition(f"context.{method} would block the event loop; use await context.a{method}(...)")
        return cls(context, BLOCKING)

    @classmethod
    def awaiting(cls, context: Context) -> HandlerFiles:
        return cls(context, AWAITING)

    async def open(self, file: str | StoredFile) -> Download:
        return await Download.open(self, *self._select(file))

    async def download(self, file: str | StoredFile, destination: Destination) -> File:
        request, content_type = self._select(file)
        with self._holding_outcomes():
            return await save(self, request, destination, content_type)

    async def attach(self, name: str, content: FileSource, content_type: str | None) -> File:
        source = parse_source(name, content, content_type, "attach")
        check_paths([source])
        body = self._body()
        with self._holding_outcomes(), self._attaching(name, body):
            async with Uploads(self) as uploads:
                (file,) = await uploads.store_all(self._context.queue, [source])
                await self._await_checkpoint()
                _require_running(body)
                request = pb.AttachFileRequest(file=to_message(file), step=body.name if body else "")
                await self.call("AttachFile", request)
        return file

    @contextlib.contextmanager
    def _attaching(self, name: str, body: Body | None) -> Iterator[None]:
        """Records the attachment, so that its handler or step fails if it returns meanwhile."""
        with _attaching_lock:
            owner = body or self._context
            names = owner._attaching = owner._attaching or []
            names.append(name)
        try:
            yield
        finally:
            with _attaching_lock:
                if not self._context._ended:  # the end of the run makes it fail, maybe before the outcome is settled
                    names.remove(name)

    async def _await_checkpoint(self) -> None:
        """A checkpoint keeps the files that the broker has when it arrives, so no later file may overtake it."""
        if hasattr(self._context, "_has_checkpoint"):
            reply = Reply()
            self._context._open_output().flush_checkpoint().add_done_callback(lambda _: reply.resolve(b""))
            await self.receive(reply)

    def _select(self, file: str | StoredFile) -> tuple[pb.ReadFileRequest, str]:
        """Also returns the content type."""
        if isinstance(file, str):
            inputs = self._context.files
            if file not in inputs:
                names = ", ".join(map(repr, inputs)) or "none"
                raise MissingFile(f"task {self._context.id} has no input file {file!r}; its inputs: {names:.1000}")
            file = inputs[file]
        stored = to_file(file, "file")
        return pb.ReadFileRequest(
            task_id=self._context.id, name=stored.name, file_id=stored.file_id
        ), stored.content_type

    def _body(self) -> Body | None:
        body, scheduler = enclosing_step.get(), self._context._scheduler
        if body is None and scheduler is not None:
            body = scheduler.attribution.infer_body("attach a file", "file")
        _require_running(body)
        return body

    def _holding_outcomes(self) -> contextlib.AbstractContextManager[None]:
        """A replay may take another time for a transfer, so no step outcome may reach the handler meanwhile."""
        scheduler = self._context._scheduler
        return contextlib.nullcontext() if scheduler is None or enclosing_step.get() else scheduler.holding()

    def start(self, method: str, request: Any) -> Reply:
        context = self._context
        if context._ended:
            raise FailedPrecondition("cannot use a file, because this run of the handler has ended; use a client")
        context.check()
        request.task_id, request.fencing_token = context.id, context.fencing_token
        reply = _HandlerReply(method)
        context._reporter.file_call(context._run, method, request.SerializeToString(), reply.resolve)
        return reply

    async def receive(self, reply: Reply) -> bytes:
        context = self._context
        try:
            with self._holding_outcomes():
                if not self.mode.is_async and not reply.done():
                    woken = threading.Event()
                    reply.add_done_callback(lambda _: woken.set())
                    context._wait(woken, None)
                    context.check()
                response: bytes = await reply.receive(self.mode)
        except Aborted:
            raise Cancelled("lease_lost") from None
        except InvalidArgument as error:
            raise FileRejected(error.message, field=error.field, limit=error.limit) from None
        except NotFound as error:
            if isinstance(reply, _HandlerReply) and reply.method == "ReadFile":
                raise MissingFile(error.message) from None
            raise
        return response

    async def abort(self, requests: list[pb.AbortUploadRequest]) -> None:
        """The worker outlives the handler, so nothing waits for the responses."""
        for request in requests if not self._context._ended else ():
            self._context._reporter.file_call(
                self._context._run, "AbortUpload", request.SerializeToString(), lambda _: None
            )


class _HandlerReply(Reply):
    def __init__(self, method: str) -> None:
        super().__init__()
        self.method = method


def _require_running(body: Body | None) -> None:
    if body is not None and body.ended:
        raise FailedPrecondition(f"cannot attach a file, because step {body.name!r} has ended or timed out")
