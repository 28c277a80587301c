"""Renders the saved sections as Markdown tables, and inserts them into the page."""

import re
from collections.abc import Iterator

from deployment import PACED_RATE
from figures import Result, Results, ratio, spread, values
from machine import MAX_BUSY_CORES
from sections import BACKLOG_TASKS, FIFO_KEYS, PROCESSES

Rows = Iterator[list[str]]  # The first is the header.

PART = re.compile(r"(<!-- generated: (\S+) -->\n).*?(<!-- end -->)", re.DOTALL)
LANGUAGES = {"cpp": "C++", "python": "Python", "node": "Node.js", "go": "Go"}
NAMES = {
    **{f"penstock-{language}": "Penstock" for language in LANGUAGES},
    "penstock": "Penstock",
    "penstock-grpc": "Penstock, gRPC",
    "penstock-sse": "Penstock, server-sent events",
    "rabbitmq": "RabbitMQ quorum queue",
    **{
        system + suffix: f"{name}, `{appendfsync}`"
        for system, name in {
            "redis": "Redis",
            "redis-list": "Redis list",
            "celery": "Celery",
            "bullmq": "BullMQ",
            "asynq": "asynq",
        }.items()
        for suffix, appendfsync in {"": "always", "-everysec": "everysec"}.items()
    },
}
WORKLOADS = {
    "enqueue": "Enqueue",
    "both": "End to end: enqueue, deliver and complete",
    "4KiB": "End to end with 4 KiB payloads",
    "drain": "Drain a backlog",
}
# The competitor of each section, and the labels of its figures.
COMPARISONS = {
    "python": ("celery", {"in_flight_per_second": "Enqueue", "handlers_per_second": "Drain"}),
    "node": ("bullmq", {"enqueue perSecond": "Enqueue", "many perSecond": "Batch enqueue", "drain perSecond": "Drain"}),
    "celery-transport": ("redis", {"enqueue": "Enqueue", "drain": "Drain", "end to end": "End to end"}),
}


def _milliseconds(result: Result, system: str, *figures: str) -> list[str]:
    return [spread(values(result, system, figure), " ms", digits=2) for figure in figures]


def _conditions(results: Results) -> Rows:
    sections = list(results.values())
    yield ["Condition", "Value"]
    for key in sections[0]["setup"]:
        yield [key, " **mixed with** ".join(dict.fromkeys(each["setup"][key] for each in sections))]
    yield ["4 KiB `fdatasync`, before each benchmark", spread([each["fsync_ms"] for each in sections], " ms", digits=2)]
    yield ["CPU steal time in the worst benchmark", f"{max(each['steal_percent'] for each in sections):.1f} %"]
    yield ["Rounds", str(sections[0]["rounds"])]
    if sections[0]["scale"] != 1:
        yield ["**Scaled workloads**", f"{sections[0]['scale']} x the stated sizes"]
    if busy := [name for name, each in results.items() if each["busy_cores"] > MAX_BUSY_CORES]:
        yield ["**Measured on a busy machine**", ", ".join(busy)]


def _throughput(result: Result) -> Rows:
    yield ["Workload", "Tasks/s", "Broker CPU µs per task"]
    for load, label in WORKLOADS.items():
        yield [label, *(spread(values(result, load, figure)) for figure in ("tasks_per_second", "server_cpu_us"))]


def _latency(result: Result) -> Rows:
    yield ["Start latency at 200 tasks/s", "p50", "p99"]
    loads = {"latency": "No other load", "latency_beside_a_full_queue": "Another queue saturates the broker"}
    for load, label in loads.items():
        yield [label, *_milliseconds(result, load, "start_p50_ms", "start_p99_ms")]


def _comparison(result: Result, competitor: str, labels: dict[str, str]) -> Rows:
    others = [competitor, f"{competitor}-everysec"]
    yield ["Tasks/s", *labels.values()]
    for system in ("penstock", *others):
        yield [NAMES[system], *(spread(values(result, system, figure)) for figure in labels)]
    for system in others:
        ratios = (ratio(values(result, "penstock", figure), values(result, system, figure)) for figure in labels)
        yield [f"Penstock / {NAMES[system]}", *ratios]


def _clients(result: Result, language: str) -> Rows:
    title = f"{LANGUAGES[language]}, {PROCESSES[language]} producers and {PROCESSES[language]} workers"
    yield [
        title,
        "Tasks/s",
        "Penstock / other",
        "Server CPU µs per task",
        "Client CPU µs per task",
        "Start latency, p50",
    ]
    own = f"penstock-{language}"
    for system in result["systems"]:
        rates = values(result, system, "tasks_per_second")
        relative = "" if system == own else ratio(values(result, own, "tasks_per_second"), rates)
        cpu = (spread(values(result, system, figure), digits=2) for figure in ("server_cpu_us", "client_cpu_us"))
        [latency] = _milliseconds(result, system, "start_p50_ms")
        if (pace := min(values(result, system, "paced_tasks_per_second"))) < 0.9 * PACED_RATE:
            latency += f", at as few as {pace:.0f} tasks/s"
        yield [NAMES[system], spread(rates), relative, *cpu, latency]


def _cluster(result: Result) -> Rows:
    yield ["Tasks/s end to end", "Standalone", "Cluster of three", "Cluster / standalone"]
    for load, label in {"both": "Pipelined", "one_at_a_time": "32 producers with one task in flight each"}.items():
        standalone, cluster = values(result, "standalone", load), values(result, "cluster", load)
        yield [label, spread(standalone), spread(cluster), ratio(cluster, standalone)]


def _backlog(results: Results) -> Rows:
    titles = {
        "backlog": f"{BACKLOG_TASKS:,} tasks",
        "backlog-fifo": f"{2 * FIFO_KEYS:,} tasks with {FIFO_KEYS:,} FIFO keys",
    }
    sections = [name for name in titles if name in results]
    yield ["Backlog", *(titles[name] for name in sections)]
    for label, figure, unit in (
        ("Resident memory, including caches", "memory_mib", " MiB"),
        ("Disk space", "disk_mib", " MiB"),
        ("Time from a restart after `kill -9` to the first delivery", "first_delivery_seconds", " s"),
        ("Resident memory after that restart", "restart_memory_mib", " MiB"),
    ):
        yield [label, *(spread(values(results[name], "penstock", figure), unit) for name in sections)]


def _streams(result: Result) -> Rows:
    yield ["System", "Items/s", "Server cores", "p50", "p99", "p99 / that of Redis"]
    for system in result["systems"]:
        load = [spread(values(result, system, "items/s")), spread(values(result, system, "server cores"), digits=2)]
        relative = (
            "" if system == "redis" else ratio(values(result, system, "p99 ms"), values(result, "redis", "p99 ms"))
        )
        yield [NAMES[system], *load, *_milliseconds(result, system, "p50 ms", "p99 ms"), relative]


def _markdown(rows: Rows) -> str:
    header = next(rows)
    return "\n".join(f"| {' | '.join(row)} |" for row in (header, ["---"] * len(header), *rows))


def render_parts(results: Results) -> dict[str, str]:
    parts = {"conditions": _conditions(results)}
    for name, result in results.items():
        if name == "core":
            parts |= {"throughput": _throughput(result), "latency": _latency(result)}
        elif name in COMPARISONS:
            parts[name] = _comparison(result, *COMPARISONS[name])
        elif name.startswith("clients-"):
            parts[name] = _clients(result, name.removeprefix("clients-"))
        elif name.startswith("backlog"):
            parts["backlog"] = _backlog(results)
        else:
            parts[name] = {"cluster": _cluster, "streams": _streams}[name](result)
    return {name: _markdown(rows) for name, rows in parts.items()}


def replace_parts(page: str, parts: dict[str, str]) -> str:
    if unmatched := {found[2] for found in PART.finditer(page)} ^ parts.keys():
        raise SystemExit(f"The page's markers and the generated tables differ in: {', '.join(sorted(unmatched))}")
    return PART.sub(lambda found: f"{found[1]}\n{parts[found[2]]}\n\n{found[3]}", page)
