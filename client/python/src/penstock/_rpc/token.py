"""The token that a client or worker shows the broker."""

from __future__ import annotations

import contextlib
import functools
import inspect
import os
import re
import string
import threading
from collections.abc import Callable

from penstock._clock import monotonic
from penstock._rpc.token_function import Renewal, TokenFunction, describe
from penstock.errors import Cancelled, DeadlineExceeded, InvalidArgument, Unauthenticated, _hidden

FilePath = str | os.PathLike[str]
TokenOption = str | Callable[[], str] | TokenFunction | None
Metadata = tuple[tuple[str, str], ...]

_TOKEN = re.compile(r"[!-~]{1,14336}")
_RULE = "1 to 14,336 visible ASCII characters"
# A token from the CLI, or a JWT.
_USUAL = re.compile(r"\s*(pst_[\w-]{43}|eyJ[\w-]+\.[\w-]+\.[\w-]+)\s*")
# A longer file is something else, and is not read to its end.
_FILE_BYTES = 32 << 10
# How long a reading of the file counts, in seconds.
_FRESH = 1.0
_POLL = 0.1
TOO_SLOW = "timed out waiting for the token function"


@_hidden
class TokenUnavailable(Unauthenticated):
    """The token function has failed, so nothing was sent."""


class Token:
    """From the options, else from PENSTOCK_TOKEN_FILE, else from PENSTOCK_TOKEN; or none at all.

    Any thread may use it. It has no lock, which a fork could leave locked: at worst two threads read the file.
    """

    __slots__ = ("_file", "_metadata", "_read_at", "function")

    def __init__(self, token: TokenOption = None, file: FilePath | None = None) -> None:
        if token is not None and file is not None:
            raise InvalidArgument("token: set token or token_file, not both", field="token")
        token_field, file_field = "token", "token_file"
        if token is None and file is None:
            token_field, file_field = "PENSTOCK_TOKEN", "PENSTOCK_TOKEN_FILE"
            token, file = os.environ.get(token_field) or None, os.environ.get(file_field) or None
        self._file: str | None = None
        self._metadata: Metadata | None = None
        self._read_at = monotonic()
        self.function: TokenFunction | None = None
        if inspect.iscoroutinefunction(token):
            raise InvalidArgument("token: must be a plain function, which is called on its own thread", field="token")
        if isinstance(token, TokenFunction):  # shared with another Token
            self.function = token
        elif callable(token):
            self.function = TokenFunction(functools.partial(_checked_value, token))
        elif file is not None:
            self._metadata = _read(os.fspath(file), file_field)
            self._file = os.path.abspath(file)  # the process may change its folder
        elif token is not None:
            self._metadata = _metadata_of(token) if isinstance(token, str) else None
            if self._metadata is None:
                raise InvalidArgument(f"{token_field}: must be a str of {_RULE}", field=token_field)

    @property
    def is_set(self) -> bool:
        return self._metadata is not None or self.function is not None

    def metadata(self, *, fresh: bool = False) -> Metadata | None:
        """For a new call. The file is read again if the last reading is old, or with `fresh`.

        With a function, this is its last value, so await `renew` or `renewal` first.
        """
        if self.function is not None:
            token = self.function.token
            return None if token is None else _bearer(token)
        if self._file is not None and (fresh or monotonic() - self._read_at > _FRESH):
            self._read_at = monotonic()
            # Somebody may be replacing the file just now, and the last token is better than none.
            with contextlib.suppress(InvalidArgument):
                self._metadata = _read(self._file, "token_file")
        return self._metadata

    def renewal(self) -> Renewal | None:
        """None if `metadata` is current. Otherwise the future of the function's shared invocation, with any error."""
        return None if self.function is None else self.function.renewal()

    def renew(self, deadline: float, is_closed: Callable[[], bool]) -> None:
        """Blocks until `metadata` is current."""
        if (renewal := self.renewal()) is None:
            return
        done = threading.Event()
        renewal.add_done_callback(lambda _: done.set())
        while not done.wait(min(_POLL, deadline - monotonic())):
            if is_closed():
                raise Cancelled("the client was closed")
            if monotonic() >= deadline:
                raise DeadlineExceeded(TOO_SLOW)
        if (cause := renewal.result()) is not None:
            raise unavailable(cause)


def unavailable(cause: BaseException) -> TokenUnavailable:
    error = TokenUnavailable(describe(cause))
    error.__cause__ = cause
    return error


def _checked_value(function: Callable[[], object]) -> str:
    value = function()
    if not isinstance(value, str) or (token := _token_in(value)) is None:
        raise ValueError(f"it must return a str of {_RULE}")
    return token


def _token_in(text: str) -> str | None:
    token = text.removeprefix("\ufeff").strip(string.whitespace)
    return token if _TOKEN.fullmatch(token) else None


def _bearer(token: str) -> Metadata:
    return (("authorization", f"Bearer {token}"),)


def _metadata_of(text: str) -> Metadata | None:
    """None: it is no token."""
    token = _token_in(text)
    return None if token is None else _bearer(token)


def _read(path: str, field: str) -> Metadata:
    try:
        with open(path, "rb") as file:
            data = file.read(_FILE_BYTES + 1)
    except OSError as error:
        mixed_up = _USUAL.fullmatch(path)
        problem = "expected a file path, got a token" if mixed_up else f"cannot read {path}: {error.strerror}"
        raise InvalidArgument(f"{field}: {problem}", field=field) from None
    metadata = _metadata_of(data.decode(errors="replace"))
    if metadata is None or len(data) > _FILE_BYTES:
        raise InvalidArgument(f"{field}: {path} must contain a token of {_RULE}, and nothing else", field=field)
    return metadata
