"""The task types that this process defines, so that an enqueue by name is checked against its definition."""

from __future__ import annotations

import weakref
from typing import TYPE_CHECKING, Any

if TYPE_CHECKING:
    from penstock._handlers.signature import Signature

_signatures: weakref.WeakValueDictionary[str, Signature] = weakref.WeakValueDictionary()


def define(type_: str, signature: Signature) -> None:
    _signatures[type_] = signature


def check_payload(type_: str, payload: dict[str, Any]) -> None:
    if isinstance(type_, str) and (signature := _signatures.get(type_)) is not None:
        signature.check_untyped(payload)
