"""The fixtures that pytest finds where the library is installed."""

from __future__ import annotations

from collections.abc import Iterator
from typing import TYPE_CHECKING

import pytest

if TYPE_CHECKING:
    from penstock.testing import TestBroker, TestQueue


@pytest.fixture
def penstock_broker(monkeypatch: pytest.MonkeyPatch, tmp_path_factory: pytest.TempPathFactory) -> Iterator[TestBroker]:
    """A broker for this test, to which clients, tasks and workers without an endpoint connect."""
    from penstock import Client
    from penstock._producer import defaults
    from penstock.testing import TestBroker  # only where it is used

    with TestBroker() as broker:
        monkeypatch.setenv("PENSTOCK_ENDPOINT", broker.endpoint)
        monkeypatch.setenv("PENSTOCK_TLS", "0")
        # Django's settings may name a production broker. This variable also reaches child processes.
        monkeypatch.setenv("PENSTOCK_TEST_BROKER", "1")
        if defaults._create is not Client:
            monkeypatch.setenv("PENSTOCK_TEST_SPOOL_DIR", str(tmp_path_factory.mktemp("spool")))
            monkeypatch.setattr(defaults, "_client", None)
        yield broker
        if defaults._client is not None and defaults._client._core.spool is not None:
            defaults._client.close(wait=False)  # or it would deliver to the broker of a later test


@pytest.fixture
def penstock_queue() -> Iterator[TestQueue]:
    """Records every enqueue of this test, without a broker."""
    from penstock.testing import TestQueue

    with TestQueue() as queue:
        yield queue
