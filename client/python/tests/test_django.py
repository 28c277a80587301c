"""The example with Django."""

from __future__ import annotations

import importlib.util
from pathlib import Path

import pytest

from penstock.testing import TestBroker

pytest.importorskip("django")


def test_a_receipt_is_sent_once_the_order_is_committed(penstock_broker: TestBroker) -> None:
    path = Path(__file__).parent.parent / "examples" / "django_orders.py"
    spec = importlib.util.spec_from_file_location("django_orders", path)
    assert spec is not None
    assert spec.loader is not None
    shop = importlib.util.module_from_spec(spec)
    spec.loader.exec_module(shop)
    shop.create_tables()
    client = penstock_broker.client()
    with pytest.raises(ValueError, match="too expensive"):
        shop.place_order("bob@example.org", 2_000_000)
    order = shop.place_order("ada@example.org", 1250)
    tasks = list(client.list("orders"))
    assert len(tasks) == 1
    with shop.penstock.Worker(shop.orders):
        assert client.wait(tasks[0].id) == f"receipt for order {order.pk} sent to ada@example.org"
