"""Calls to the brokers' web port. Celery forks constantly, which rules out gRPC."""

from __future__ import annotations

import _socket
import contextlib
import http.client
import itertools
import json
import os
import socket
import ssl
import time
from typing import Any

from kombu.exceptions import OperationalError

from penstock._clock import monotonic
from penstock._rpc import protocol as _protocol
from penstock._rpc.backoff import pause
from penstock._rpc.token import Token, TokenUnavailable
from penstock._rpc.token_function import TokenFunction
from penstock.celery._response import Response, read_response
from penstock.celery._settings import DEFAULT_PORT, Settings
from penstock.celery._threads import is_readable
from penstock.errors import Cancelled, DeadlineExceeded

_WRONG_PORT = f"the broker URL must name Penstock's web port (web.address, by default {DEFAULT_PORT})"
_TOKEN_ADVICE = "set the token in the broker URL (penstock://:TOKEN@HOST:PORT), PENSTOCK_TOKEN or PENSTOCK_TOKEN_FILE"
_AT_LIMIT = (
    "a new connection was closed without a response; "
    'if the broker logs "connections rejected", raise the limit that it names, such as limits.web_connections'
)
_CLOSED = (ConnectionResetError, BrokenPipeError, ssl.SSLEOFError, ssl.SSLZeroReturnError)
# Firewalls drop idle connections without telling either side.
_IDLE_SECONDS = 60

# The index of the address that new connections use.
_preferred: dict[Settings, int] = {}
_protocol_checked: set[Settings] = set()
# All connections share one cached token.
_token_functions: dict[Settings, TokenFunction] = {}


class BrokerError(OperationalError):
    """A call failed. `code` is the broker's status code, such as "permission_denied", or empty without a response."""

    def __init__(self, message: str, code: str = "", retry_after: float = 0) -> None:
        super().__init__(message)
        self.code = code
        self.retry_after = retry_after


class BrokerUnavailable(BrokerError):
    """No broker could serve the call. Celery treats this as a connection error, and retries."""

    # The monotonic time until which the call would have retried without Http.fails_fast.
    retry_until = 0.0


class Http:
    """One persistent connection, which moves to the next broker after a failure. For one thread at a time."""

    def __init__(self, settings: Settings) -> None:
        # Whether a call stops retrying when no broker answers.
        self.fails_fast = False
        self._socket: socket.socket | None = None
        self._settings = settings
        self._token = Token(settings.token, settings.token_file)
        if self._token.function is not None:
            self._token.function = _token_functions.setdefault(settings, self._token.function)
        self._index = 0
        self._pid = 0
        self._last_use = 0.0
        self._is_new = True
        self._interrupted = False

    def close(self) -> None:
        connection, self._socket = self._socket, None
        if connection is not None:
            connection.close()

    def interrupt(self) -> None:
        """Fails the call in flight and all later ones. Any thread may call this."""
        self._interrupted = True
        if (connection := self._socket) is not None:
            # Bypasses the TLS and gevent layers, which belong to the calling thread.
            with (
                contextlib.suppress(OSError, ValueError),
                contextlib.closing(_socket.socket(fileno=_socket.dup(connection.fileno()))) as duplicate,
            ):
                duplicate.shutdown(socket.SHUT_RDWR)

    def call(self, method: str, request: Any, *, wait: float = 0, retry_for: float = 0) -> Any:
        """Sends a dict and returns a dict, or sends a Protobuf message and returns the serialized response.

        `wait` is the duration of a long poll. Temporary failures are retried for `retry_for` seconds.
        """
        is_json = isinstance(request, dict)
        body = json.dumps(request).encode() if is_json else request.SerializeToString()
        deadline = monotonic() + retry_for
        unanswered = 0
        for failures in itertools.count(1):
            try:
                if self._settings not in _protocol_checked:
                    self._check_protocol()
                response = self._call_once(method, "application/json" if is_json else "application/proto", body, wait)
                break
            except BrokerError as error:
                unanswered = 0 if error.code else unanswered + 1
                # The first failure may only mean that the connection was stale.
                is_down = unanswered > len(self._settings.addresses)
                if self.fails_fast and is_down and isinstance(error, BrokerUnavailable):
                    error.retry_until = deadline
                    raise
                delay = error.retry_after or pause(failures, longest=1)
                if not (isinstance(error, BrokerUnavailable) or error.retry_after) or monotonic() + delay >= deadline:
                    raise
            time.sleep(delay)
        return json.loads(response) if is_json else response

    def _check_protocol(self) -> None:
        try:
            protocol = json.loads(self._call_once(_protocol.PATH, "application/json", b"{}", 0)).get("protocol", 0)
        except BrokerError as error:
            if error.code not in ("unimplemented", "not_found"):
                raise
            protocol = 1
        if protocol < _protocol.REQUIRED:
            raise BrokerError(f"{self._authority()}: {_protocol.refusal(protocol)}", "failed_precondition")
        _protocol_checked.add(self._settings)

    def _renew_token(self) -> None:
        try:
            self._token.renew(monotonic() + self._settings.call_timeout, lambda: self._interrupted)
        except TokenUnavailable as error:
            raise BrokerError(str(error), "unauthenticated") from error
        except (Cancelled, DeadlineExceeded) as error:
            if self._token.metadata() is None:  # otherwise the last token keeps the leases alive
                raise BrokerUnavailable(str(error)) from None

    def _call_once(self, method: str, content_type: str, body: bytes, wait: float) -> bytes:
        if (function := self._token.function) is None:
            return self._send(method, content_type, body, wait)
        self._renew_token()
        try:
            return self._send(method, content_type, body, wait)
        except BrokerError as error:
            if error.code != "unauthenticated":
                raise
        function.discard()  # nothing was done, and the function may have a newer token
        self._renew_token()
        return self._send(method, content_type, body, wait)

    def _send(self, method: str, content_type: str, body: bytes, wait: float) -> bytes:
        try:
            try:
                response = self._exchange(method, content_type, body, wait)
            except (OSError, http.client.HTTPException) as error:
                raise BrokerUnavailable(f"{self._authority()}: {self._describe(error)}") from error
            if response.status != 200 or not response.headers.get("content-type", "").startswith(content_type):
                raise self._error_of(response)
        except BaseException as error:  # includes time limits, after which the response would be left unread
            self.close()
            if isinstance(error, BrokerUnavailable) and not self._interrupted:
                _preferred[self._settings] = (self._index + 1) % len(self._settings.addresses)
            raise
        if response.will_close:
            self.close()
        self._last_use, self._is_new = monotonic(), False
        return response.body

    def _exchange(self, method: str, content_type: str, body: bytes, wait: float) -> Response:
        connection = self._connection()
        if self._interrupted:
            raise InterruptedError("the call was cancelled")
        if connection.gettimeout() != (timeout := self._settings.call_timeout + wait):
            connection.settimeout(timeout)
        credentials = "".join(f"{name}: {value}\r\n" for name, value in self._token.metadata() or ())
        head = (
            f"POST /penstock.v1.{method} HTTP/1.1\r\nHost: {self._authority()}\r\n{credentials}"
            f"Content-Type: {content_type}\r\nContent-Length: {len(body)}\r\n\r\n"
        )
        # The broker rejects an oversized request before it has arrived, and its response says why.
        with contextlib.suppress(BrokenPipeError, ConnectionResetError, ssl.SSLEOFError):
            connection.sendall(head.encode() + body)
        return read_response(connection)

    def _connection(self) -> socket.socket:
        if self._socket is not None:
            is_current = self._pid == os.getpid() and monotonic() - self._last_use < _IDLE_SECONDS
            if is_current and not is_readable(self._socket.fileno(), 0):
                return self._socket
            self.close()
        self._index, self._pid = _preferred.get(self._settings, 0), os.getpid()
        self._is_new = True
        host, port = self._settings.addresses[self._index]
        self._socket = socket.create_connection((host, port), self._settings.call_timeout)
        self._socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        if (tls := self._settings.tls) is not None:
            try:
                context = ssl.create_default_context(cafile=tls.ca_file)
                if tls.cert_file is not None:
                    context.load_cert_chain(tls.cert_file, tls.key_file, password="")
            except OSError as error:
                raise BrokerUnavailable(f"cannot load the files of {tls}: {error}") from error
            self._socket = context.wrap_socket(self._socket, server_hostname=tls.server_name or host)
        return self._socket

    def _authority(self) -> str:
        host, port = self._settings.addresses[self._index]
        return f"[{host}]:{port}" if ":" in host else f"{host}:{port}"

    def _describe(self, error: Exception) -> str:
        if isinstance(error, ssl.SSLCertVerificationError):
            return f"{error}; set the broker's CA in broker_use_ssl or PENSTOCK_TLS_CA"
        was_closed = self._is_new and isinstance(error, _CLOSED)
        has_answered = self._settings in _protocol_checked
        if was_closed and has_answered:
            return _AT_LIMIT
        if isinstance(error, ssl.SSLError):
            advice = "check that the broker uses TLS, and whether it requires a client certificate"
            return f"{_AT_LIMIT}. Otherwise, {advice}" if was_closed else f"TLS failed: {error}; {advice}"
        if has_answered:
            return f"the connection failed: {error}"
        if was_closed or isinstance(error, http.client.HTTPException):
            advice = "it may require a client certificate" if self._settings.tls else "use penstocks:// if it has TLS"
            problem = f"{_AT_LIMIT}. Otherwise," if was_closed else "no HTTP response;"
            return f"{problem} {_WRONG_PORT}, not its gRPC port; {advice}"
        return f"{error}; check that the broker is running; {_WRONG_PORT}"

    def _error_of(self, response: Response) -> BrokerError:
        try:
            fields = json.loads(response.body)
            code, message = fields["code"], f"{self._authority()}: {fields['message']}"
        except ValueError, KeyError, TypeError:
            message = f"{self._authority()}: HTTP {response.status}: {response.body[:200]!r}"
            if response.status >= 500 or response.status in (408, 429):
                return BrokerUnavailable(message)
            return BrokerError(message if response.status == 413 else f"{message}; {_WRONG_PORT}")
        if code in ("unavailable", "deadline_exceeded", "canceled"):
            return BrokerUnavailable(message, code)
        if code == "unauthenticated":
            return BrokerError(f"{message}; {_TOKEN_ADVICE}", code)
        retry_after = response.headers.get("retry-after", "")
        return BrokerError(message, code, max(int(retry_after), 1) if retry_after.isdigit() else 0)
