"""Records a task's output and reported costs for the test helpers that have no broker."""

from __future__ import annotations

import json
from collections import Counter
from collections.abc import Container
from typing import Any

from penstock._proto import output_service_pb2 as pb


class RecordedOutput:
    """Holds the items that a reader has left after applying the restart markers."""

    def __init__(self) -> None:
        self.costs: Counter[str] = Counter()
        self._items: dict[int, pb.OutputWrite] = {}
        self._position = self._keep_through = 0
        self._point = self._kept_point = (0, 0)

    def values(self) -> list[Any]:
        return [json.loads(item.json) for item in list(self._items.values())]

    def write(self, data: bytes) -> None:
        write = pb.OutputWrite.FromString(data)
        if write.keep:
            self._kept_point = max(self._kept_point, self._point)
            self.keep_items()
        elif write.restart_step:
            self._items = {position: item for position, item in self._items.items() if item.step != write.restart_step}
        else:
            if not write.step:
                self._point = (write.point.after_sequence, write.point.ordinal)
            if write.step or self._point > self._kept_point:
                self._position += 1
                self._items[self._position] = write

    def keep_items(self) -> None:
        self._keep_through = self._position

    def restart(self, final_steps: Container[str]) -> None:
        self._items = {
            position: item
            for position, item in self._items.items()
            if (item.step in final_steps if item.step else position <= self._keep_through)
        }
