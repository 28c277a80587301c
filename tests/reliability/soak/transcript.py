"""Rebuilds the text of an output stream from its entries, without the library's help."""

from collections.abc import Sequence
from typing import Any


class Transcript:
    def __init__(self) -> None:
        self.position = 0
        self._items: list[tuple[int, str, Any]] = []

    @property
    def values(self) -> list[Any]:
        return [value for _, _, value in self._items]

    def add(self, position: int, step: str, value: Any) -> None:
        self._advance(position)
        self._items.append((position, step, value))

    def restart(self, position: int, steps: Sequence[str], keep_through: int) -> None:
        self._advance(position)
        self._items = [
            (at, step, value) for at, step, value in self._items if (step not in steps if step else at <= keep_through)
        ]

    def _advance(self, position: int) -> None:
        assert position == self.position + 1, f"position {position} follows {self.position}"
        self.position = position
