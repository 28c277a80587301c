"""A received message. Its acknowledgement decides the outcome only if Celery has made no request from it."""

from __future__ import annotations

from collections.abc import Callable
from datetime import UTC, datetime
from typing import Any

import kombu.message
from celery.worker import state

from penstock.celery._chords import RERUN_HEADER, CountedChordPart, is_part
from penstock.celery._envelope import Envelope, parse_time
from penstock.celery._lease import Lease


class Message(kombu.message.Message):
    def __init__(self, channel: Any, envelope: Envelope, lease: Lease | None) -> None:
        self.envelope = envelope
        self.lease = lease
        # Requeues a broadcast message, which has no lease.
        self.put_back: Callable[[Envelope], None] | None = None
        self._decode_error: BaseException | None = None
        self._decoded_body: Any = None
        properties = envelope.properties
        if lease is not None:
            properties["delivery_tag"] = lease.tag
            properties["delivery_info"]["redelivered"] = lease.is_redelivery
        super().__init__(
            channel=channel,
            delivery_tag=properties.get("delivery_tag"),
            delivery_info=properties["delivery_info"],
            **vars(envelope),
        )
        if self.errors:
            self._decode_error = self.errors[0][1]

    def decode(self) -> Any:
        try:
            body = self._decoded_body = super().decode()
            if self.lease is not None and self._repeats_chord_part(self.lease, body):
                self.body = ""  # Celery logs the body of an invalid message
                raise CountedChordPart
            return body
        except Exception as error:
            self._decode_error = error
            raise

    def settle(self, *, accepted: bool, requeue: bool = False) -> None:
        if requeue and self.put_back is not None:
            self.put_back(self.envelope)
        lease = self.lease
        if lease is None or lease.request is not None:
            return
        fields = self.envelope.task_fields()
        if requeue:
            lease.release(redelivered=True)
        elif self._decode_error is not None:
            lease.fail(type(self._decode_error).__name__, str(self._decode_error))
        elif not accepted:
            lease.fail("rejected", "the task is not registered in the worker, or its message is invalid")
        elif str(fields.get("id")) in state.revoked:
            if is_part(self._decoded_body, ()):
                lease.mark_counted()
            expires = fields.get("expires")
            lease.revoke(expired=expires is not None and parse_time(expires) <= datetime.now(UTC))
        else:
            lease.complete()

    def _repeats_chord_part(self, lease: Lease, body: Any) -> bool:
        """Celery decodes a message before it checks for an expiry or a revocation, which would also be counted."""
        is_rerun = RERUN_HEADER in lease.delivery.spec.headers
        if not (lease.was_counted or (is_rerun and is_part(body, ("chain", "callbacks")))):
            return False
        channel: Any = self.channel
        return bool(channel.prefetcher.keeper.is_worker)  # other consumers, such as `celery migrate`, run nothing
