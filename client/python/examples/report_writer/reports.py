"""The durable handler that writes a report, and its rate limits."""

from dataclasses import dataclass
from datetime import timedelta

import language_model
import penstock

QUEUE = "reports"
SECTIONS = ("Background", "Findings", "Recommendations")
LIMITS_PER_MINUTE = {"requests": 30, "tokens": 20_000}

worker = penstock.Worker(queues=[QUEUE], concurrency=50)


@dataclass
class Report:
    sections: dict[str, str]
    approved: bool


def prompt_for(topic: str, title: str) -> str:
    return f"Write the section '{title}' of a report, in at most 300 words of plain text. The topic is: {topic}"


def estimate_cost(topic: str) -> dict[str, int]:
    tokens = sum(language_model.estimate_tokens(prompt_for(topic, title)) for title in SECTIONS)
    return {"requests": len(SECTIONS), "tokens": tokens}


@worker.on_start
def create_limits() -> None:
    throttles = penstock.default_client().throttles
    for unit, limit in LIMITS_PER_MINUTE.items():
        throttles.upsert(f"report-{unit}", queues=[QUEUE], per="group", unit=unit, rate={"tasks": limit, "period": 60})


@worker.task("report.write", max_attempts=8, initial_backoff=1)
async def write_report(context: penstock.Context, topic: str) -> Report:
    sections = {}
    for title in SECTIONS:
        await context.emit({"heading": title})
        sections[title] = await context.astep.run(title, write_section, context, prompt_for(topic, title))
    await context.emit({"status": "review"})
    decision = await context.astep.wait_for_signal("decision", timeout=timedelta(days=3), type=bool)
    return Report(sections, approved=decision is not None and decision.value)


async def write_section(context: penstock.Context, prompt: str) -> str:
    tokens = language_model.estimate_tokens(prompt)  # a call that fails does not report its usage
    try:
        completion = await language_model.complete(prompt, lambda text: context.emit({"text": text}))
        tokens = completion.tokens or tokens
        return completion.text
    finally:
        context.report_cost(requests=1, tokens=tokens)
