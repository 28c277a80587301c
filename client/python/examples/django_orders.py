"""A Django application that sends a receipt for each order, once the order is in the database.

    python examples/django_orders.py            # makes an order and waits for its receipt

Here it is all one file, with SQLite in memory. In a project the model, the task and the view have files of their own.
"""

from __future__ import annotations

from functools import partial

import django
from django.conf import settings
from django.db import connection, models, transaction

import penstock

settings.configure(DATABASES={"default": {"ENGINE": "django.db.backends.sqlite3", "NAME": ":memory:"}})
django.setup()


class Order(models.Model):
    email = models.EmailField()
    cents = models.PositiveIntegerField()

    class Meta:
        app_label = "orders"


orders = penstock.Handlers("orders")


@orders.task("order.receipt")
def send_receipt(order: int, email: str) -> str:
    return f"receipt for order {order} sent to {email}"


@transaction.atomic
def place_order(email: str, cents: int) -> Order:
    """If the transaction fails, or the whole request with ATOMIC_REQUESTS, nothing is enqueued."""
    order = Order.objects.create(email=email, cents=cents)
    # Not before the commit: a worker could be faster, and find no order.
    transaction.on_commit(partial(send_receipt.enqueue, order.pk, email))
    if cents > 1_000_000:
        raise ValueError("too expensive")
    return order


def create_tables() -> None:
    with connection.schema_editor() as editor:
        editor.create_model(Order)


if __name__ == "__main__":
    create_tables()
    place_order("ada@example.org", 1250)
    with penstock.Worker(orders), penstock.Client() as client:
        for task in client.list("orders"):
            print(client.wait(task.id))
