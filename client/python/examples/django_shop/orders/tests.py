"""These tests need PostgreSQL, but no broker, relay, worker or mail server."""

from smtplib import SMTPRecipientsRefused
from unittest import mock
from uuid import uuid4

import pytest
from django.core import mail
from django.db import DatabaseError, connection
from django.test import Client

from orders.models import Order, Receipt
from orders.tasks import send_receipt
from penstock.errors import TaskDead
from penstock.testing import TestQueue

pytestmark = pytest.mark.django_db
FORM = {"email": "customer@example.org", "cents": 1250}


@pytest.fixture
def order() -> Order:
    return Order.objects.create(id=uuid4(), **FORM)


def test_a_repeated_request_sends_one_receipt(client: Client, penstock_queue: TestQueue) -> None:
    order_id = uuid4()
    assert client.post(f"/orders/{order_id}", FORM).status_code == 201
    assert client.post(f"/orders/{order_id}", FORM).status_code == 200
    penstock_queue.assert_enqueued(send_receipt.with_args(order_id))
    penstock_queue.run_until_idle()
    assert [message.body for message in mail.outbox] == ["Thank you for your payment of $12.50."]
    assert client.get(f"/orders/{order_id}").json() == {"receipt": "sent"}


def test_a_rejected_request_enqueues_nothing(client: Client, order: Order, penstock_queue: TestQueue) -> None:
    assert client.post(f"/orders/{uuid4()}", {**FORM, "email": "invalid"}).status_code == 400
    assert client.post(f"/orders/{order.pk}", {**FORM, "cents": 1}).status_code == 409
    penstock_queue.assert_enqueued(send_receipt, count=0)


def test_the_handler_is_idempotent(order: Order) -> None:
    send_receipt(order.pk)
    send_receipt(order.pk)
    assert len(mail.outbox) == 1


def test_an_order_is_not_stored_without_its_task(client: Client) -> None:
    with connection.cursor() as cursor:
        cursor.execute("DROP TABLE penstock_outbox")
    with pytest.raises(DatabaseError, match="penstock_outbox"):
        client.post(f"/orders/{uuid4()}", FORM)
    assert not Order.objects.exists()


def test_only_temporary_failures_are_retried(order: Order, penstock_queue: TestQueue) -> None:
    failures = [SMTPRecipientsRefused({order.email: (code, b"")}) for code in (450, 550)]
    send_receipt.enqueue(order.pk)
    with mock.patch.object(mail.EmailMessage, "send", side_effect=failures), pytest.raises(TaskDead, match="rejected"):
        penstock_queue.run_until_idle()
    assert penstock_queue.tasks[0].attempt == 2
    assert Order.objects.get().receipt == Receipt.UNDELIVERABLE
