"""Which partition has which queue, and how enqueues get to theirs: without a broker."""

from __future__ import annotations

import threading
from typing import Any

import pytest

from penstock import Client
from penstock._producer import enqueue
from penstock._proto import task_service_pb2 as pb
from penstock._rpc.calls import Calls
from penstock._rpc.placement import Placement
from penstock._status import NotTaken

_LIMIT = 30.0


def test_a_queue_is_in_the_first_partition_with_a_pattern_for_it() -> None:
    placement = Placement("mail.* sms,*.eu a*b*ba")
    assert {placement.of(name) for name in ("aba", "mail", "mailx", "sms2", "")} == {0}
    assert {placement.of(name) for name in ("mail.", "mail.eu", "sms")} == {1}
    assert {placement.of(name) for name in ("sms.eu", "abba", "a.b.b.ba")} == {2}


def test_a_partition_without_a_leader_holds_up_no_other(monkeypatch: pytest.MonkeyPatch) -> None:
    submitted, elected = threading.Event(), threading.Event()
    stored: list[str] = []

    def ask(calls: Calls, method: Any, request: bytes, deadline: float, gives_up: Any, on_failure: Any) -> Any:
        queues = [task.queue for task in pb.EnqueueManyRequest.FromString(request).tasks]
        submitted.wait(_LIMIT)
        if "mail" in queues:
            refusal = NotTaken("nobody leads")
            refusal.leader = ""
            on_failure(refusal, calls.connection.way())
            elected.wait(_LIMIT)
        stored.extend(queues)
        return pb.EnqueueManyResponse(results=[{"task_id": "0000000000001"} for _ in queues])

    monkeypatch.setattr(Calls, "ask", ask)
    monkeypatch.setattr(enqueue, "ask_placement", lambda connection, way: Placement("mail"))
    with Client("127.0.0.1:1") as client:
        mails = [client.submit("mail", "work") for _ in range(10)]
        others = [client.submit("other", "work") for _ in range(10)]
        submitted.set()
        for other in others:
            other.result(_LIMIT)
        client.enqueue("other", "work")
        assert not any(mail.done() for mail in mails)
        elected.set()
    assert sorted(stored) == ["mail"] * 10 + ["other"] * 11
