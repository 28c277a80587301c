"""The Python producer and worker of payloads_test.py, which describes the protocol."""

import json
import struct
import sys
from collections.abc import Callable
from datetime import UTC, datetime, timedelta, timezone
from typing import Any

import penstock

EPOCH = datetime.fromtimestamp(0, UTC)
MILLISECOND = timedelta(milliseconds=1)

worker = penstock.Worker(queues=["python"])
producers: dict[str, Callable[[str, str], str]] = {}


def register(kind: str, annotation: Any, parse: Callable[[str], Any], show: Callable[[Any], str]) -> None:
    def handle(specimen: Any) -> str:
        return show(specimen)

    handle.__annotations__["specimen"] = annotation
    task = worker.task(kind)(handle)
    producers[kind] = lambda queue, notation: task.options(queue=queue).enqueue(parse(notation))


def parse_string(notation: str) -> str:
    return bytes.fromhex(notation).decode(errors="surrogatepass")


def show_string(value: str) -> str:
    return value.encode(errors="surrogatepass").hex()


def parse_time(notation: str) -> datetime:
    milliseconds, offset = map(int, notation.split())
    return (EPOCH + milliseconds * MILLISECOND).astimezone(timezone(timedelta(minutes=offset)))


def parse_map(notation: str) -> dict[str, int]:
    return {parse_string(key): int(value) for key, value in (pair.split("=") for pair in notation.split())}


def show_map(values: dict[str, int]) -> str:
    return " ".join(sorted(f"{show_string(key)}={value!r}" for key, value in values.items()))


register("integer", int, int, repr)
register("optional", int | None, lambda text: None if text == "none" else int(text), lambda value: repr(value).lower())
register(
    "float",
    float,
    lambda text: struct.unpack(">d", bytes.fromhex(text))[0],
    lambda value: struct.pack(">d", value).hex(),
)
register("string", str, parse_string, show_string)
register("bytes", bytes, bytes.fromhex, bytes.hex)
register("time", datetime, parse_time, lambda value: str((value - EPOCH) // MILLISECOND))
register("duration", timedelta, lambda text: int(text) * MILLISECOND, lambda value: str(value // MILLISECOND))
register("list", list[int], lambda text: list(map(int, text.split())), lambda values: " ".join(map(repr, values)))
register("map", dict[str, int], parse_map, show_map)

worker.start()
for line in sys.stdin:
    request = json.loads(line)
    try:
        response = {"ok": producers[request["kind"]](request["queue"], request["notation"])}
    except (penstock.Error, TypeError) as error:
        response = {"error": str(error)}
    print(json.dumps({"id": request["id"], **response}), flush=True)
worker.stop()
