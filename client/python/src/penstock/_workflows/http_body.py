"""The HTTP responses of stored errors. urllib's HTTPError is an open response, whose body is copied and stays readable."""

from __future__ import annotations

import io
import json
import threading
from concurrent import futures
from dataclasses import dataclass
from typing import Any

_SIZE_MAX = 64 << 10
_PATIENCE = 1.0


@dataclass(frozen=True)
class StoredResponse:
    """What a replay has of `error.response`."""

    status_code: int
    content: bytes

    @property
    def status(self) -> int:
        return self.status_code

    @property
    def text(self) -> str:
        return self.content.decode(errors="replace")

    def json(self) -> Any:
        return json.loads(self.content)


class _Prefetched(io.RawIOBase):
    """Reads the start of a response on a thread, because the server may never send it."""

    def __init__(self, response: Any) -> None:
        self._response = response
        self.head: futures.Future[io.BytesIO] = futures.Future()
        threading.Thread(target=self._fetch, name="penstock-step", daemon=True).start()
        futures.wait([self.head], _PATIENCE)

    def _fetch(self) -> None:
        try:
            self.head.set_result(io.BytesIO(self._response.read(_SIZE_MAX)))
        except Exception as error:
            self.head.set_exception(error)

    def readable(self) -> bool:
        return True

    def readinto(self, buffer: Any) -> int:
        filled = self.head.result().readinto(buffer)
        return filled + int(self._response.readinto(memoryview(buffer)[filled:]))

    def __getattr__(self, name: str) -> Any:
        if name.startswith("_"):
            raise AttributeError(name)
        return getattr(self._response, name)


def copy_body(error: Any) -> bytes | None:
    """Returns None if the body is too large, too slow or unreadable."""
    if isinstance(getattr(error, "fp", None), io.BufferedIOBase):
        attach_body(error, _Prefetched(error.fp))
    if not isinstance(file := getattr(error, "fp", None), _Prefetched) or not file.head.done() or file.head.exception():
        return None
    body = file.head.result().getvalue()
    return body if len(body) < _SIZE_MAX else None


def attach_body(error: BaseException, file: io.IOBase) -> None:
    """The error caches the methods of its file."""
    vars(error).update(fp=file, file=file, read=file.read, readline=file.readline, readlines=file.readlines)
