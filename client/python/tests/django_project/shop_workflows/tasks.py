from uuid import UUID

from asgiref.sync import sync_to_async
from django.db import transaction
from django.utils import translation
from opentelemetry import trace
from opentelemetry.sdk.trace import TracerProvider
from pydantic import BaseModel

import penstock
from orders.models import Order, Receipt
from orders.tasks import correct_address
from penstock.django import enqueue_on_commit, project

trace.set_tracer_provider(TracerProvider())
tasks = penstock.Handlers("mail")


class Placed(BaseModel):
    order: UUID
    email: str


@penstock.on_enqueue
def send_language(task: penstock.NewTask) -> penstock.NewTask:
    task.options["headers"]["language"] = translation.get_language()
    return task


@project.use
def activate_language(context: penstock.Context) -> translation.override:
    return translation.override(context.headers.get("language", "en"))


@transaction.atomic
def create(order: UUID) -> Placed:
    """Violates the primary key if it runs twice."""
    created = Order.objects.create(id=order, email="typo@example.org", cents=1, receipt=Receipt.UNDELIVERABLE)
    return Placed(order=order, email=created.email)


@tasks.task("atomic_handler")
@transaction.atomic
def atomic_handler(context: penstock.Context) -> None:
    context.step.run("count", Order.objects.count)


@tasks.task("start", max_attempts=1)
def start(order: UUID) -> None:
    flow = penstock.Workflow("support_case")
    flow.add(report, order, sent=flow.add(resolve, order))
    for rollback in (True, False):
        with transaction.atomic():
            enqueue_on_commit(flow.build())
            transaction.set_rollback(rollback)


@tasks.task(max_attempts=2)
async def resolve(context: penstock.Context, order: UUID) -> int:
    placed = await context.step.run("create", sync_to_async(create), order)
    assert placed.order == order
    orders = Order.objects.filter(pk=order).values_list("pk", flat=True)
    assert [each async for each in await context.step.map("check", receipt_of, orders)] == ["undeliverable"]
    return await context.step.call("correct", correct_address, placed.email, "customer@example.org")


@tasks.task(max_attempts=1)
def receipt_of(order: UUID) -> str:
    return Order.objects.get(pk=order).receipt


@tasks.task(max_attempts=1)
def report(context: penstock.Context, order: UUID, sent: int) -> dict[str, object]:
    return {
        "sent": sent,
        "receipt": context.step.run("read", transaction.atomic(receipt_of.function), order),
        "language": translation.get_language(),
        "trace": f"{trace.get_current_span().get_span_context().trace_id:032x}",
    }
