"""What a client says about an endpoint that is not a broker's API."""

from __future__ import annotations

import queue
from collections.abc import Iterator

import pytest
from harness.ports import reserved_port

import penstock
from penstock import errors
from penstock._clock import monotonic
from penstock._producer.frames import Frame, Part
from penstock.testing import TestBroker
from worker_support import PATIENCE


@pytest.fixture
def unused_address() -> Iterator[str]:
    with reserved_port() as port:
        yield f"127.0.0.1:{port}"


def test_a_url_is_rejected(unused_address: str) -> None:
    for url in (f"http://{unused_address}", f"https://{unused_address}/"):
        with pytest.raises(errors.InvalidArgument, match=r"endpoint: must be the host:port .* not a URL"):
            penstock.Client(url)


def test_the_port_of_the_dashboard_fails_without_retries(unused_address: str) -> None:
    with TestBroker("--web.address", unused_address), penstock.Client(unused_address, timeout=PATIENCE) as client:
        worker = penstock.Worker(queues=["q"], endpoint=unused_address)
        worker.handler("t")(lambda: None)
        for call in (lambda: client.enqueue("q", "t"), lambda: next(client.watch("0000000004000")), worker.run):
            with pytest.raises(errors.Unavailable, match=r"may be the dashboard's port; .* 7420"):
                call()


def test_an_enqueue_that_never_connects_says_that_nothing_was_stored(unused_address: str) -> None:
    with penstock.Client(unused_address) as client, pytest.raises(errors.DeadlineExceeded, match="nothing was stored"):
        client.enqueue("q", "t", timeout=0.2)


def test_a_task_may_still_be_stored_while_its_message_is_retried_for_another_caller(unused_address: str) -> None:
    with penstock.Client(unused_address, timeout=PATIENCE) as client:
        enqueuer, answers = client._core.enqueuer, queue.SimpleQueue[errors.Error]()
        frame = Frame(enqueuer._partitions[0])
        frame.parts = [Part(b"", ["q"], monotonic() + seconds, answers.put) for seconds in (0.2, PATIENCE)]
        enqueuer._send(frame)
        assert answers.get(timeout=PATIENCE).message.endswith("the outcome is unknown")
