"""The benchmark of each section. All write {"systems": {SYSTEM: [{FIGURE: VALUE} for each round]}}."""

import sys
from pathlib import Path

from compare import WARMUP_TASKS
from harness.paths import BIN

# Producers, and as many workers. Starting and warming up 64 interpreters per system would take too long.
PROCESSES = {"cpp": 32, "python": 8, "node": 8, "go": 8}
BACKLOG_TASKS = 5_000_000
FIFO_KEYS = 1_000_000


def commands(output: Path, rounds: int, scale: float) -> dict[str, list[str]]:
    def scaled(count: int) -> int:
        return max(1, round(count * scale))

    def script(words: str, *paths: str) -> list[str]:
        return [sys.executable, *words.split(), *paths, f"--json={output}", f"--rounds={rounds}"]

    def clients(language: str) -> list[str]:
        sizes = f"--processes={scaled(PROCESSES[language])} --warmup={scaled(WARMUP_TASKS[language])}"
        return script(f"tests/bench/processes/compare.py {language} {sizes} --seconds={2 * scale}", data)

    programs, data = f"--bin={BIN}", f"--data-dir={output.parent}"
    variables = ["env", f"JSON_FILE={output}", f"ROUNDS={rounds}"]
    core = "tests/bench/table.py enqueue both drain 4KiB latency latency_beside_a_full_queue"
    backlog = "tests/bench/backlog.py --no-rates --payload=64"
    python = "client/python/bench/compare.py in_flight handlers"
    node = ["node", "client/typescript/bench/bench.mjs", "enqueue", "many", "drain"]
    celery = [sys.executable, "tests/features/celery/bench.py", "-k", "throughput"]
    streams = "tests/bench/streams/run.py --length=0"
    return {
        "core": script(f"{core} --scale={0.4 * scale}", programs),
        "python": script(f"{python} --scale={scale}", programs, f"--data={output.parent}"),
        "node": [*variables, f"SCALE={scale}", *node],
        **{f"clients-{language}": clients(language) for language in PROCESSES},
        "cluster": script(f"tests/cluster/rates.py --loads both one_at_a_time --tasks={scaled(200_000)}"),
        "backlog": script(f"{backlog} --tasks={scaled(BACKLOG_TASKS)}", programs),
        "backlog-fifo": script(f"{backlog} --tasks={scaled(2 * FIFO_KEYS)} --keys={scaled(FIFO_KEYS)}", programs),
        "celery-transport": [*variables, f"TASKS={scaled(1000)}", *celery],
        "streams": script(f"{streams} --streams={scaled(1000)} --seconds={scaled(4)}", programs, data),
    }


SECTIONS = list(commands(Path("unused"), 1, 1))
