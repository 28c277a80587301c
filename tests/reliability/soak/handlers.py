"""The application that the Python workers run."""

import uuid

import penstock

QUEUES = ["plain", "retries", "keys", "cache", "deletion", "quotas", "spool", "outbox", "events", "flows", "streams"]
worker = penstock.Worker(queues=QUEUES, concurrency=16)


@worker.task("reverse")
def reverse(text: str) -> str:
    return text[::-1]


@worker.task("split")
def split(text: str) -> list[str]:
    return text.split()


@worker.task("join")
def join(words: list[str]) -> str:
    return " ".join(words)


@worker.task("flaky")
def flaky(context: penstock.Context, text: str) -> str:
    context.log(f"attempt {context.attempt}")
    if context.attempt < 3:
        raise penstock.Retry("planned")
    return text


@worker.task("reject")
def reject(text: str) -> None:
    raise penstock.Reject(text)


@worker.task("nonce")
def nonce(text: str) -> str:
    return f"{text} {uuid.uuid4()}"


@worker.task("approval")
def approval(context: penstock.Context, words: list[str]) -> list[str]:
    draft = context.step.run("draft", lambda: str(uuid.uuid4()))
    context.emit(draft)
    children = list(context.step.map("children", reverse.options(queue="flows"), words))
    context.step.sleep("pause", 1)
    first, second = (context.step.wait_for_signal(name, signal="vote").value for name in ("first", "second"))
    context.step.run("publish", lambda: context.emit(second))
    return [draft, *children, first, second]


@worker.task("dictate")
def dictate(context: penstock.Context, words: list[str], fail_once: bool) -> int:
    for index, word in enumerate(words):
        context.emit(word)
        if index % 5 == 4:
            context.sleep(1)
            if fail_once and context.attempt == 1:
                raise penstock.Retry("planned")
    context.report_cost(tokens=len(words))
    return len(words)
