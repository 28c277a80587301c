"""Helpers for the program format of README.md."""

import copy
from collections.abc import Iterator
from typing import Any

Node = dict[str, Any]
Block = list[Node]
# The keys and indexes that lead to a position in a block.
Position = tuple[str | int, ...]

# The labels of the libraries' own errors.
CHILD = "Child"
INTERRUPTED = "Interrupted"
TIMEOUT = "Timeout"
LAST_STEP = "end"
# The name and value of the signal that ends an inserted suspension.
RESUME = "resume"
RELEASES = ("blue", "green")
STYLES = 12
TASK_ATTEMPTS = 8


def walk(block: Block) -> Iterator[Node]:
    """Yields each node as often as one run could execute it."""
    for node in block:
        yield node
        repeats = node.get("times", len(node["steps"]) if node["op"] == "completed" else 1)
        blocks = [node.get(field, []) for field in ("steps", "then", "else", "catch", "finally")]
        for inner in (*blocks, *node.get("branches", []), node.get("body", []) * repeats):
            yield from walk(inner)


def effect_names(node: Node, scope: str) -> list[str]:
    """Returns the names under which a step's bodies or children ask for their effects."""
    name = node.get("name", "") + scope
    return [f"{name}.{item}" for item in node["items"]] if node["op"] == "map" else [name]


def block_at(program: Block, position: Position) -> tuple[Block, int]:
    block: Any = program
    for key in position[:-1]:
        block = block[key]
    return block, int(position[-1])


def insert(program: Block, position: Position, node: Node) -> Block:
    """Returns a copy of the program with the node."""
    program = copy.deepcopy(program)
    block, index = block_at(program, position)
    block.insert(index, node)
    return program
