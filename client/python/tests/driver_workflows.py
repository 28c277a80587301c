"""The driver's scripts of durable steps and its graphs, as tests/languages/README.md defines them."""

from __future__ import annotations

import asyncio
import contextlib
import time
from collections import Counter
from collections.abc import Callable, Iterator
from dataclasses import dataclass, field
from typing import Any

from driver_files import source_of
from penstock import ChildFailed, Context, NewTask, Retry, Signal, Step, StepInterrupted, Workflow

Json = dict[str, Any]
ToTask = Callable[[Json], NewTask[Any]]
_PLAIN = {"emit", "report_cost", "raise"}
_STEP_OPTIONS = ("depends_on", "files_from", "when", "allow_failure", "max_failures")


def build_graph(graph: Json, root: NewTask, to_task: ToTask) -> NewTask:
    flow = Workflow(graph["name"], queue=root.queue or None, fail_fast=graph.get("fail_fast", False))
    for step in graph["steps"]:
        options = {name: step[name] for name in _STEP_OPTIONS if name in step}
        if "sleep" in step:
            flow.sleep(step["name"], step["sleep"], **options)
        elif "signal" in step:
            flow.wait_for_signal(step["name"], signal=step["signal"], timeout=step.get("timeout"), **options)
        else:
            task = to_task({"json": None, **step["task"]})
            if "input" in step:
                task.payload = Step(step["input"])
            if "inputs" in step:
                task.payload = (task.payload or {}) | {name: Step(source) for name, source in step["inputs"].items()}
            if "for_each" in step:
                options["for_each"] = Step(step["for_each"])
            flow.call(step["name"], task, **options)
    return flow.build(root.payload, output=Step[Any](graph["output"]) if "output" in graph else None, **root.options)


@dataclass
class Script:
    context: Context
    steps: list[Json]
    emit: Callable[[Json], None]
    to_task: ToTask
    executions: Counter[str] = field(default_factory=Counter)
    results: Json = field(default_factory=dict)

    def run(self, steps: list[Json]) -> Any:
        if _has_parallel(steps):  # a blocking handler may return a coroutine
            return self.arun(steps)
        values: list[Any] = []
        for step in steps:
            with _catching(step, values):
                if "patched" in step:
                    values.append(self.run(step["then" if self.context.step.patched(step["patched"]) else "else"]))
                elif step.keys() & _PLAIN:
                    values.append(self._plain(step))
                else:
                    value = self._start(step, self._body)
                    self.results[step.get("run") or step.get("call", "")] = value
                    values.append(_shown(step, list(value.with_errors()) if "map" in step else value))
        return values

    async def arun(self, steps: list[Json]) -> list[Any]:
        values: list[Any] = []
        for step in steps:
            with _catching(step, values):
                if "parallel" in step:
                    values.append(await asyncio.gather(*map(self.arun, step["parallel"])))
                elif "patched" in step:
                    is_patched = await self.context.astep.patched(step["patched"])
                    values.append(await self.arun(step["then" if is_patched else "else"]))
                elif step.keys() & _PLAIN:
                    values.append(await self._plain(step) if "emit" in step else self._plain(step))
                else:
                    value = await self._start(step, lambda step: asyncio.to_thread(self._body, step))
                    self.results[step.get("run") or step.get("call", "")] = value
                    values.append(_shown(step, [x async for x in value.with_errors()] if "map" in step else value))
        return values

    def _plain(self, step: Json) -> Any:
        if "raise" in step:
            raise RuntimeError(step["raise"])
        if "emit" in step:
            return self.context.emit(step["emit"])
        return self.context.report_cost(**step["report_cost"])

    def _start(self, step: Json, body: Callable[[Json], Any]) -> Any:
        steps: Any = self.context.step
        if "run" in step:
            options: Json = {name: step[name] for name in ("max_attempts", "timeout", "cost") if name in step}
            if "backoff" in step:
                options |= {"initial_backoff": step["backoff"], "max_backoff": step["backoff"]}
            steps = steps.options(**options)
            return steps.run(step["run"], body, step)
        if "sleep" in step:
            return steps.sleep(step["sleep"], step["seconds"])
        if "signal" in step:
            return steps.wait_for_signal(step["signal"], signal=step.get("name"), timeout=step.get("timeout"))
        if "call" in step:
            return steps.call(step["call"], self._child(step["task"]))
        return steps.map(
            step["map"],
            lambda item: self._child({**step["task"], "json": item}),
            self._items(step),
            max_failures=step.get("max_failures", 0),
        )

    def _child(self, task: Json) -> NewTask[Any]:
        return self.to_task({**task, "files": list(map(self._resolve, task["files"]))} if "files" in task else task)

    def _resolve(self, source: Json) -> Json:
        return {**source, "file": self.results[source["step"]]} if "step" in source else source

    def _body(self, step: Json) -> Any:
        for value in step.get("emits", ()):
            self.context.emit(value)
        self.context.report_cost(**step.get("costs", {}))
        self.executions[step["run"]] += 1
        self.emit({"event": "step", "step": step["run"]})
        time.sleep(step.get("seconds", 0))
        if "error" in step and self.executions[step["run"]] <= step.get("failures", float("inf")):
            if "retry_after" in step:
                raise Retry(step["error"], delay=step["retry_after"], cool=step.get("cool"))
            raise RuntimeError(step["error"])
        if "attach" in step:
            return self.context.attach(step["attach"]["name"], source_of(self._resolve(step["attach"])))
        return step.get("json")

    def _items(self, step: Json) -> Iterator[Any]:
        yield from step["items"] if "items" in step else (step.get("json", index) for index in range(step["count"]))


def _has_parallel(steps: list[Json]) -> bool:
    return any("parallel" in step or _has_parallel(step.get("then", []) + step.get("else", [])) for step in steps)


def _shown(step: Json, value: Any) -> Any:
    if "signal" in step:
        return value.value if isinstance(value, Signal) else "timed out"
    return ["failed" if isinstance(each, ChildFailed) else each for each in value] if "map" in step else value


@contextlib.contextmanager
def _catching(step: Json, values: list[Any]) -> Iterator[None]:
    try:
        yield
    except BaseException as error:
        if step.get("catch") == "all":
            values.append("caught")
        elif step.get("catch") == "child_failed" and isinstance(error, ChildFailed):
            values.append(str(error))
        elif step.get("catch") == "interrupted" and isinstance(error, StepInterrupted):
            values.append("interrupted")
        else:
            raise
