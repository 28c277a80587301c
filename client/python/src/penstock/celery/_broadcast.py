"""Transient messages on the broker's broadcast channels: remote control, events and rpc:// results."""

from __future__ import annotations

import base64
import dataclasses
import json
import time
import weakref
from collections import OrderedDict, deque
from typing import Any

from penstock._clock import monotonic
from penstock.celery._enqueue import exceeds
from penstock.celery._envelope import Envelope, unpack
from penstock.celery._http import BrokerError, BrokerUnavailable, Http
from penstock.celery._routing import topic_matches
from penstock.celery._settings import Settings
from penstock.celery._threads import NativeLock, PerProcess, Retries, Waker, log, start_thread

RESULTS = "results"
_BUFFERED_MESSAGES = 10_000
_REMEMBERED_IDS = 2_000
_BATCH = 500
_BATCH_BYTES = 256 << 10
_EVENT_LINGER = 0.02
_EVENT_RETENTION = 60
# How much an oversized event keeps of the start and of the end of a long text.
_EVENT_TEXT_END = 1_000


def _encode(key: str, envelope: Envelope) -> dict[str, str]:
    return {"key": key, "data": base64.b64encode(envelope.pack()).decode()}


def _publish(http: Http, channel: str, messages: list[dict[str, str]], retention: int, retry_for: float = 0) -> None:
    request = {"channel": channel, "messages": messages, "retention": f"{retention}s"}
    http.call("BroadcastService/PublishBroadcast", request, retry_for=retry_for)


def send(http: Http, channel: str, key: str, envelope: Envelope, retention: int, retry_for: float) -> None:
    """A reply to a control command that is too large becomes an error reply, so that the worker does not seem down."""
    try:
        _publish(http, channel, [_encode(key, envelope)], retention, retry_for)
    except BrokerError as error:
        if not _is_too_large(error):
            raise
        problem = (
            f"a message of {len(envelope.body):,} bytes is too large for the broadcast channel {channel}, "
            "which takes up to half of the broker's limits.message"
        )
        replies = envelope.json_body() if "ticket" in envelope.headers else None
        if not isinstance(replies, dict):
            raise BrokerError(f"{problem}: {error}", error.code or "resource_exhausted") from error
        log.warning("Cannot reply to a control command: %s", problem)
        body = json.dumps({worker: {"error": problem} for worker in replies}).encode()
        _publish(http, channel, [_encode(key, dataclasses.replace(envelope, body=body))], retention, retry_for)


def _is_too_large(error: BrokerError) -> bool:
    return exceeds(error, "limits.message") or (error.code == "invalid_argument" and "].data" in str(error))


def _shorten(value: Any) -> Any:
    if isinstance(value, dict):
        return {name: _shorten(item) for name, item in value.items()}
    if isinstance(value, list):
        return [_shorten(item) for item in value]
    if isinstance(value, str) and len(value) > 3 * _EVENT_TEXT_END:
        return f"{value[:_EVENT_TEXT_END]} ... {value[-_EVENT_TEXT_END:]}"
    return value


class Subscription:
    """Receives the messages that are published after its creation. The broker keeps no state for it."""

    def __init__(self, settings: Settings, http: Http, channel: str, pattern: str) -> None:
        self.messages: deque[Envelope] = deque()
        self.settings = settings
        self.has_gap = False
        self._channel = channel
        self._pattern = pattern
        self._lock = NativeLock()
        self._cursor = ""
        self._seen: dict[str, None] = {}
        self._listener: Http | None = None
        self.read(http, retry_for=settings.publish_timeout)

    def read(self, http: Http, *, wait: float = 0, retry_for: float = 0) -> int:
        """Returns the number of messages."""
        prefix = self._pattern.replace("#", "*").partition("*")[0].rstrip(".")
        request = {"channel": self._channel, "keyPrefix": prefix, "cursor": self._cursor, "wait": f"{int(wait)}s"}
        response = http.call("BroadcastService/ReadBroadcast", request, wait=wait, retry_for=retry_for)
        envelopes = []
        for message in response.get("messages", ()):
            try:
                if topic_matches(self._pattern, message.get("key", "")):
                    envelopes.append(unpack(base64.b64decode(message.get("data", ""))))
            except ValueError as error:
                log.warning("Ignoring a message on %s: %s", self._channel, error)
        with self._lock:
            if self._cursor != request["cursor"]:
                return len(envelopes)  # another thread has read the same messages
            self._cursor = response["cursor"]
            self.messages.extend(filter(self._is_new, envelopes))
        if response.get("missed"):
            self.has_gap = True
            problem = f"Messages on {self._channel} may be lost: the broker restarted, or this reader fell behind"
            if self._channel == self.settings.channel_name(RESULTS):
                problem += ". Waiting for a lost rpc:// result raises an error only with the read permission"
            log.warning("%s", problem)
        return len(envelopes)

    def requeue(self, envelope: Envelope) -> None:
        envelope.properties["delivery_info"]["redelivered"] = True
        self.messages.appendleft(envelope)

    def is_drained(self, http: Http) -> bool:
        """Whether all messages have reached a consumer, which may have requeued them."""
        return self.read(http) == 0 and all(
            "redelivered" in one.properties["delivery_info"] for one in list(self.messages)
        )

    def listen(self, waker: Waker) -> None:
        """Ends with the waker, because the rpc:// backend of a finished thread never closes its connection."""
        self.stop()
        http = self._listener = Http(self.settings)
        reference = weakref.ref(waker)
        start_thread(lambda: self._run(http, reference))

    def stop(self) -> None:
        http, self._listener = self._listener, None
        if http is not None:
            http.interrupt()

    def _is_new(self, envelope: Envelope) -> bool:
        """A publisher repeats a message if the response is lost."""
        tag = str(envelope.properties.get("delivery_tag"))
        if tag in self._seen:
            return False
        self._seen[tag] = None
        if len(self._seen) > _REMEMBERED_IDS:
            del self._seen[next(iter(self._seen))]
        return True

    def _run(self, http: Http, reference: weakref.ref[Waker]) -> None:
        retries = Retries(f"receive from {self._channel}")
        while self._listener is http and (waker := reference()) is not None:
            if self.messages:
                waker.wake()
            del waker
            if len(self.messages) >= _BUFFERED_MESSAGES:
                time.sleep(0.1)
                continue
            try:
                self.read(http, wait=self.settings.poll_seconds)
                retries.succeeded()
            except Exception as error:
                if self._listener is http:
                    time.sleep(retries.failed(error))
        http.close()


class EventSender:
    """Publishes events in batches in the background, so that monitoring never delays a worker."""

    def __init__(self, settings: Settings) -> None:
        self._settings = settings
        self._waker = Waker()
        self._waiting: deque[tuple[str, dict[str, str]]] = deque()
        self._next_warning = 0.0
        self._batch_bytes = _BATCH_BYTES
        start_thread(self._run)

    def send(self, channel: str, key: str, envelope: Envelope) -> None:
        if len(self._waiting) < _BUFFERED_MESSAGES:
            self._waiting.append((channel, _encode(key, envelope)))
            self._waker.wake()
        else:
            self._warn("too many are waiting for the broker")

    def flush(self) -> None:
        deadline = monotonic() + 1
        while self._waiting and monotonic() < deadline:
            time.sleep(0.005)

    def _warn(self, reason: object) -> None:
        if monotonic() >= self._next_warning:
            self._next_warning = monotonic() + 60
            log.warning("Dropping Celery events: %s", reason)

    def _next_batch(self) -> tuple[str, list[dict[str, str]]]:
        channel, first = self._waiting[0]
        batch, size = [first], len(first["data"])
        for index in range(1, min(len(self._waiting), _BATCH)):
            other_channel, message = self._waiting[index]
            size += len(message["data"])
            if other_channel != channel or size > self._batch_bytes:
                break
            batch.append(message)
        return channel, batch

    def _shrink(self, channel: str, batch: list[dict[str, str]]) -> bool:
        """Makes the next batch smaller than this one. False: that is not possible."""
        if len(batch) > 1:
            self._batch_bytes = sum(len(message["data"]) for message in batch) // 2
            return True
        envelope = unpack(base64.b64decode(batch[0]["data"]))
        if (shortened := _shorten(events := envelope.json_body())) == events:
            return False
        envelope.body = json.dumps(shortened).encode()
        self._waiting[0] = (channel, _encode(batch[0]["key"], envelope))
        return True

    def _run(self) -> None:
        http, retries = Http(self._settings), Retries("publish events")
        while True:
            while not self._waiting:
                self._waker.wait()
            if len(self._waiting) < _BATCH:
                time.sleep(_EVENT_LINGER)
            channel, batch = self._next_batch()
            try:
                _publish(http, channel, batch, _EVENT_RETENTION)
                retries.succeeded()
            except BrokerUnavailable as error:
                time.sleep(retries.failed(error))
                continue
            except Exception as error:
                if isinstance(error, BrokerError) and _is_too_large(error) and self._shrink(channel, batch):
                    continue
                self._warn(error)
            for _ in batch:
                self._waiting.popleft()


event_senders = PerProcess(EventSender)
# The rpc:// backend declares, polls and consumes a result queue on different connections.
result_queues: PerProcess[OrderedDict[str, Subscription]] = PerProcess(lambda _: OrderedDict())
