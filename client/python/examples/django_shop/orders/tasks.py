import smtplib
from datetime import timedelta
from uuid import UUID

from django.core.mail import EmailMessage
from django.db import transaction

import penstock
from orders.models import Order, Receipt

tasks = penstock.Handlers("mail")


@tasks.task("orders.send_receipt", run_timeout=120)
def send_receipt(order_id: UUID) -> None:
    """Sends the receipt unless it was sent before. Database and SMTP errors are retried with backoff."""
    with transaction.atomic():
        # The row lock keeps two attempts from sending at the same time.
        order = Order.objects.select_for_update().filter(pk=order_id, receipt=Receipt.PENDING).first()
        if order is None:
            return
        order.receipt = _send(order)
        order.save(update_fields=["receipt"])
    if order.receipt == Receipt.UNDELIVERABLE:
        raise penstock.Reject(f"the mail server rejected the recipient of order {order_id}")


def _send(order: Order) -> Receipt:
    message = EmailMessage(
        subject=f"Receipt for order {order.pk}",
        body=f"Thank you for your payment of ${order.cents / 100:.2f}.",
        to=[order.email],
        # A crash between sending and committing repeats the message. The fixed id identifies it as a duplicate.
        headers={"Message-ID": f"<receipt-{order.pk}@example.org>"},
    )
    try:
        message.send()
    except smtplib.SMTPRecipientsRefused as error:
        if any(code < 500 for code, _ in error.recipients.values()):
            raise  # a temporary failure, such as greylisting
        return Receipt.UNDELIVERABLE
    return Receipt.SENT


@tasks.task("orders.correct_address")
def correct_address(context: penstock.Context, old: str, new: str) -> int:
    """A durable handler: once the correction is approved, sends the undeliverable receipts and returns their number."""
    step = context.step
    if step.wait_for_signal("approved", timeout=timedelta(days=2)) is None:
        return 0
    # Two steps, because a repeated update would no longer find the orders by their old address.
    orders = step.run("find", _undeliverable, old)
    step.run("update", _readdress, orders, new)
    return len(step.map("send", send_receipt, orders))


def _undeliverable(email: str) -> list[UUID]:
    return list(Order.objects.filter(email=email, receipt=Receipt.UNDELIVERABLE).values_list("pk", flat=True))


def _readdress(orders: list[UUID], email: str) -> None:
    Order.objects.filter(pk__in=orders, receipt=Receipt.UNDELIVERABLE).update(email=email, receipt=Receipt.PENDING)
