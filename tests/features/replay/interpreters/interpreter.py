"""The Python interpreter of ../README.md: interpreter.py asyncio|threads.

Both modes share the control flow, which is written as coroutines. With threads, these never yield.
"""

import asyncio
import itertools
import json
import os
import sys
import threading
from collections.abc import Callable, Coroutine
from concurrent import futures
from dataclasses import dataclass, replace
from typing import Any

import penstock

Json = dict[str, Any]
Work = Coroutine[Any, Any, str]

worker = penstock.Worker(queues=["replay"], concurrency=256)
pending: dict[int, futures.Future[Json]] = {}
request_ids = itertools.count(1)
output_lock = threading.Lock()


class Declined(Exception):
    def __init__(self, message: str, *, code: int) -> None:
        super().__init__(message)
        self.code = code


class Unavailable(ConnectionError):
    code = 0


def ask(request: Json) -> futures.Future[Json]:
    response: futures.Future[Json] = futures.Future()
    response.set_running_or_notify_cancel()
    with output_lock:
        pending[number := next(request_ids)] = response
        print(json.dumps({"id": number, **request}), flush=True)
    return response


def value_of(response: Json) -> str:
    if "value" in response:
        return str(response["value"])
    if response["error"] == "Declined":
        raise Declined(response["message"], code=response["code"])
    error = Unavailable(response["message"])
    error.code = response["code"]
    raise error


def label_of(error: Exception) -> str:
    if isinstance(error, Declined):
        return f"Declined:{error.code}"
    if isinstance(error, Unavailable):
        return f"Unavailable:{error.code}"
    if isinstance(error, penstock.StepInterrupted):
        return "Interrupted"
    return "Timeout" if isinstance(error, TimeoutError) else "Child"


LABELED = (Declined, Unavailable, penstock.ChildFailed, penstock.StepInterrupted, TimeoutError)


def stored_name(node: Json, scope: str) -> str:
    return f"{node.get('step', node['name'])}{scope}"


def blocking_body(effect: Json) -> str:
    return value_of(ask(effect).result())


async def async_body(effect: Json) -> str:
    return value_of(await asyncio.wrap_future(ask(effect)))


@worker.task("child")
async def child(ask: str, task: str, step: str, trace: str) -> str:
    try:
        return await async_body({"ask": ask, "task": task, "step": step, "trace": trace})
    except LABELED as error:
        raise penstock.Reject(str(error)) from error


@dataclass
class Branch:
    task: str
    steps: Any
    body: Callable[[Json], Any]
    trace: str = ""

    async def resolve(self, result: Any) -> Any:
        """Returns the value of a step call or of `ask`."""
        raise NotImplementedError

    async def collect(self, results: Any) -> list[str]:
        """Returns the results of a map."""
        raise NotImplementedError

    async def parallel(self, node: Json, scope: str) -> list[str]:
        raise NotImplementedError

    async def completed(self, node: Json, scope: str) -> None:
        raise NotImplementedError

    async def race(self, node: Json, scope: str) -> str:
        raise NotImplementedError

    async def program(self) -> str:
        response = await self.resolve(ask({"ask": "program", "task": self.task}))
        return await self.fork(response["program"], "")

    async def fork(self, block: list[Json], scope: str) -> str:
        """Returns what the block adds to a copy of the trace."""
        branch, length = replace(self), len(self.trace)
        await branch.block(block, scope)
        return branch.trace[length:]

    async def block(self, block: list[Json], scope: str) -> None:
        for node in block:
            match node["op"]:
                case "if":
                    await self.block(node["then" if node["contains"] in self.trace else "else"], scope)
                case "patched":
                    patched = await self.resolve(self.steps.patched(node["name"] + scope))
                    await self.block(node["then" if patched else "else"], scope)
                case "forget":
                    self.trace = ""
                case "loop":
                    for index in range(node["times"]):
                        await self.block(node["body"], f"{scope}.{index}")
                case "try":
                    await self.try_finally(node, scope)
                case "parallel":
                    self.trace += "".join(await self.parallel(node, scope))
                case "completed":
                    await self.completed(node, scope)
                case "race":
                    self.trace += await self.race(node, scope)
                case "select":
                    self.trace += await self.select(node, scope)
                case "interrupt":
                    if scope == node["scope"]:
                        await self.resolve(ask({"ask": "interrupt", "task": self.task}))
                        raise RuntimeError("interrupted")
                case _:
                    self.trace += await self.step(node, scope, self.trace)

    async def try_finally(self, node: Json, scope: str) -> None:
        try:
            await self.try_catch(node, scope)
        except LABELED:
            await self.block(node["finally"], scope)
            raise
        await self.block(node["finally"], scope)

    async def try_catch(self, node: Json, scope: str) -> None:
        try:
            await self.block(node["body"], scope)
        except LABELED as error:
            if (label := label_of(error)) not in node["labels"]:
                raise
            self.trace += f"caught={label}:{error};" if ":" in label else f"caught={label};"
            await self.block(node["catch"], scope)
            if node["rethrow"]:
                raise

    def effect(self, name: str, trace: str) -> Json:
        return {"ask": "effect", "task": self.task, "step": name, "trace": trace}

    async def step(self, node: Json, scope: str, trace: str) -> str:
        name, stored, steps, value = node["name"] + scope, stored_name(node, scope), self.steps, ""
        seconds = node["ms"] / 1000 if "ms" in node else None
        match node["op"]:
            case "run":
                options = {"max_attempts": node["attempts"], "initial_backoff": seconds} if "attempts" in node else {}
                if "timeout" in node:
                    options["timeout"] = node["timeout"] / 1000
                steps = steps.options(**options) if options else steps
                value = await self.resolve(steps.run(stored, self.body, self.effect(name, trace)))
            case "sleep":
                await self.resolve(steps.sleep(stored, seconds))
            case "signal":
                signal = await self.resolve(steps.wait_for_signal(stored, signal=node["signal"], timeout=seconds))
                value = signal.value if signal else "timeout"
            case "call":
                value = await self.resolve(steps.call(stored, child, **self.effect(name, trace)))
            case "map":
                items = node["items"]
                children = steps.map(
                    stored, lambda item: child.with_args(**self.effect(f"{name}.{item}", trace)), items, type=str
                )
                results = await self.collect(await self.resolve(children))
                value = "".join(f"{item}:{result}," for item, result in zip(items, results, strict=False))
            case "defer":
                await self.resolve(steps.defer(stored, child, **self.effect(name, trace)))
            case "timer":
                await asyncio.sleep(node["ms"] / 1000)
        return f"{name}={value};"

    async def select(self, node: Json, scope: str) -> str:
        cases: Json = {}
        for step in node["steps"]:
            name = step["name"] + scope
            if step["op"] == "sleep":
                cases[name] = penstock.After(step["ms"] / 1000)
            elif step["op"] == "signal":
                cases[name] = penstock.OnSignal(step["signal"])
            else:
                cases[name] = child.with_args(**self.effect(name, self.trace))
        winner = await self.resolve(self.steps.select(stored_name(node, scope), cases))
        return f"{winner.case}={winner.value or ''};"


class AsyncBranch(Branch):
    async def resolve(self, result: Any) -> Any:
        return await (asyncio.wrap_future(result) if isinstance(result, futures.Future) else result)

    async def collect(self, results: Any) -> list[str]:
        return [result async for result in results]

    def start(self, node: Json, scope: str) -> list[asyncio.Task[str]]:
        return [asyncio.create_task(self.step(step, scope, self.trace)) for step in node["steps"]]

    async def parallel(self, node: Json, scope: str) -> list[str]:
        branches = [replace(self).fork(block, scope) for block in node["branches"]]
        if node["style"] % 2:
            return await asyncio.gather(*branches)
        try:
            async with asyncio.TaskGroup() as group:
                tasks = [group.create_task(branch) for branch in branches]
        except ExceptionGroup as errors:
            raise errors.exceptions[0] from None
        return [task.result() for task in tasks]

    async def completed(self, node: Json, scope: str) -> None:
        for index, entry in enumerate(asyncio.as_completed(self.start(node, scope))):
            self.trace += await entry
            await self.block(node["body"], f"{scope}.{index}")

    async def race(self, node: Json, scope: str) -> str:
        first, last = node["steps"][0], node["steps"][-1]
        if last["op"] == "timer" and node["style"] % 2:
            try:
                return await asyncio.wait_for(self.step(first, scope, self.trace), last["ms"] / 1000)
            except TimeoutError:
                return f"{last['name']}{scope}=;"
        tasks = self.start(node, scope)
        done, losers = await asyncio.wait(tasks, return_when=asyncio.FIRST_COMPLETED)
        if node["style"] % 3:
            for loser in losers:
                loser.cancel()
        return next(task for task in tasks if task in done).result()


def run_blocking(work: Work) -> str:
    try:
        work.send(None)
    except StopIteration as stop:
        return str(stop.value)
    raise AssertionError("a blocking handler awaited the event loop")


class ThreadBranch(Branch):
    async def resolve(self, result: Any) -> Any:
        return result.result() if isinstance(result, futures.Future) else result

    async def collect(self, results: Any) -> list[str]:
        return list(results)


async def async_program(context: penstock.Context) -> str:
    return await AsyncBranch(context.id, context.astep, async_body).program()


def blocking_program(context: penstock.Context) -> str:
    return run_blocking(ThreadBranch(context.id, context.step, blocking_body).program())


def read_responses() -> None:
    for line in sys.stdin:
        response = json.loads(line)
        pending.pop(response["id"]).set_result(response)
    # Handlers that wait for a response would block a normal exit.
    os._exit(0)


def main() -> None:
    handlers: dict[str, Callable[..., Any]] = {"asyncio": async_program, "threads": blocking_program}
    worker.task("program")(handlers[sys.argv[1]])
    threading.Thread(target=read_responses, daemon=True).start()
    worker.run()
    # The other thread holds the lock of standard input, which a normal exit needs.
    os._exit(0)


if __name__ == "__main__":
    main()
