"""Changes a program as a deploy would. A step keeps its `name`, so the oracle sees a repeat under a new `step`."""

import copy
import random
from collections.abc import Callable, Iterator
from dataclasses import dataclass

from programs import LAST_STEP, RESUME, Block, Node, walk

ADDED = "added"
STEPS = ("run", "sleep", "signal", "call", "map", "defer", "select")


@dataclass(frozen=True)
class Edit:
    description: str
    program: Block
    # A workflow may stop only if it has stored one of these steps. None: it may stop anywhere.
    conflicts: tuple[str, ...] | None


# A block, and an index in it.
_Place = tuple[Block, int]


def choose(program: Block, chooser: random.Random) -> Edit:
    editor = _Editor(copy.deepcopy(program), chooser)
    edits: list[Callable[[], Edit | None]] = [editor.rename, editor.rename_wait, editor.insert, editor.remove]
    edits += [editor.reorder, editor.change_kind, editor.change_items, editor.guard]
    chooser.shuffle(edits)
    # Few programs have a map.
    if chooser.random() < 0.3:
        edits.insert(0, editor.change_items)
    return next(edit for attempt in edits if (edit := attempt()))


def _places(block: Block) -> Iterator[_Place]:
    for index, node in enumerate(block):
        # Nothing may delay a step that releases another.
        if "releases" not in node:
            yield block, index
        for field in ("then", "else", "body", "catch", "finally"):
            yield from _places(node.get(field, []))
        for branch in node.get("branches", []):
            yield from _places(branch)


def _is_plain(node: Node) -> bool:
    """Whether the runner treats the step like any other, and its first execution succeeds."""
    special = node.keys() & {"fails", "attempts", "releases"} or node.get("name") in (LAST_STEP, RESUME)
    return node["op"] in STEPS and not special


class _Editor:
    """Each edit changes `program`, or returns None if the program has no place for it."""

    def __init__(self, program: Block, chooser: random.Random) -> None:
        self.program, self.random = program, chooser
        self.places = list(_places(program))
        self.plain = [(block, index) for block, index in self.places if _is_plain(block[index])]
        nodes = list(walk(program))
        cases = {case["name"] for node in nodes if node["op"] == "select" for case in node["steps"]}
        self.steps = [node for node in nodes if node["op"] in STEPS and node["name"] not in cases]

    def edit(self, verb: str, *nodes: Node) -> Edit:
        names = tuple(node["name"] for node in nodes)
        return Edit(f"{verb} {' and '.join(names)}", self.program, names)

    def rename(self) -> Edit | None:
        node = self.random.choice([node for node in self.steps if node["op"] != "signal"])
        node["step"] = f"new-{node['name']}"
        return self.edit("rename", node)

    def rename_wait(self) -> Edit | None:
        node = self.random.choice([node for node in self.steps if node["op"] == "signal"])
        node["step"] = f"new-{node['name']}"
        return Edit(f"rename the wait {node['name']}", self.program, ())

    def insert(self) -> Edit | None:
        block, index = self.random.choice(self.places)
        block.insert(index, self.added())
        return Edit(f"insert {ADDED}", self.program, None)

    def remove(self) -> Edit | None:
        if not self.plain:
            return None
        block, index = self.random.choice(self.plain)
        return self.edit("remove", block.pop(index))

    def reorder(self) -> Edit | None:
        if not (pairs := [(block, index) for block, index in self.plain if index and _is_plain(block[index - 1])]):
            return None
        block, index = self.random.choice(pairs)
        block[index - 1], block[index] = block[index], block[index - 1]
        return self.edit("reorder", block[index - 1], block[index])

    def change_kind(self) -> Edit | None:
        if not (nodes := [block[index] for block, index in self.plain if block[index]["op"] in ("run", "call")]):
            return None
        node = self.random.choice(nodes)
        node["op"] = "call" if node["op"] == "run" else "run"
        if self.random.random() < 0.5:
            node["step"] = f"new-{node['name']}"
        return self.edit("change the kind of", node)

    def change_items(self) -> Edit | None:
        if not (maps := [node for node in self.steps if node["op"] == "map"]):
            return None
        node = self.random.choice(maps)
        items = node["items"]
        others = [["z", *items], [*items, "z"], ["z", *items[1:]], items[:-1], items[::-1]]
        node["items"] = self.random.choice([other for other in others if other != items])
        return self.edit("change the items of", node)

    def guard(self) -> Edit | None:
        """Inserts, removes or replaces a step under `patched`."""
        block, index = self.random.choice(self.places)
        old = [block.pop(index)] if _is_plain(block[index]) and self.random.random() < 0.6 else []
        new = [self.added()] if not old or self.random.random() < 0.6 else []
        block.insert(index, {"op": "patched", "name": "guard", "then": new, "else": old, "deployed": True})
        return Edit("guard with patched", self.program, ())

    def added(self) -> Node:
        return {"op": self.random.choice(("run", "run", "call")), "name": ADDED}
