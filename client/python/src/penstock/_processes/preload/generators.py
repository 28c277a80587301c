"""Keeps forked children from repeating each other's random numbers.

A generator does not record whether it has a fixed seed. If it has, its state is equal in the worker and in the template,
which import the application independently. Children keep that state, as spawned ones would.
"""

from __future__ import annotations

import hashlib
import pickle
import random
import sys
from typing import Any

from penstock._processes.preload.heap import instances_of


def fingerprints() -> set[bytes]:
    """Identifies the states of this process's generators."""
    return {_fingerprint(each) for each in _find()}


class Generators:
    """Created in the template."""

    def __init__(self, in_worker: set[bytes]) -> None:
        self._unseeded = [each for each in _find() if _fingerprint(each) not in in_worker]
        self._global_state = random.getstate() if _digest(random.getstate()) in in_worker else None

    def reseed(self) -> None:
        for generator in self._unseeded:
            if isinstance(generator, random.Random):
                random.Random.seed(generator)
            else:
                generator.state = type(generator)().state
        if self._global_state is not None:  # Python reseeds this generator at every fork
            random.setstate(self._global_state)


def _find() -> list[Any]:
    return instances_of(random.Random, getattr(sys.modules.get("numpy.random"), "BitGenerator", random.Random))


def _fingerprint(generator: Any) -> bytes:
    return _digest(random.Random.getstate(generator) if isinstance(generator, random.Random) else generator.state)


def _digest(state: object) -> bytes:
    return hashlib.sha256(pickle.dumps(state)).digest()
