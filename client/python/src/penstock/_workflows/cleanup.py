"""Finds the cleanup code that a suspension is about to run, although the workflow has not ended."""

from __future__ import annotations

import ast
import dis
import functools
import inspect
import linecache
from collections import ChainMap
from collections.abc import Iterator
from types import BuiltinFunctionType, CodeType, FrameType, FunctionType, ModuleType
from typing import Any

from penstock._workflows.branches import handler_frames, module_of
from penstock._workflows.survey import Survey

# The context managers of these packages, and these calls, release only what the next run sets up again.
_LOCAL_PACKAGES = {
    "_io", "_pytest", "_thread", "aiohttp", "anyio", "asyncio", "concurrent", "decimal", "httpx", "io", "opentelemetry",
    "pathlib", "penstock", "requests", "sentry_sdk", "structlog", "threading", "warnings",
}  # fmt: skip
_LOCAL_MANAGERS = {"aclosing", "closing", "nullcontext", "suppress"}
_LOCAL_CALLS = {
    "aclose", "cancel", "close", "debug", "done", "error", "exception", "gather", "info", "join", "log", "monotonic",
    "perf_counter", "shutdown", "time", "warning",
}  # fmt: skip


def find_cleanup(survey: Survey) -> str | None:
    """Returns the function and line that a suspension would leave through such code."""
    for branch in survey.activities:
        frames = handler_frames(survey.stack(branch))
        for frame in frames:
            code = frame.f_code
            is_foreign = "-packages" in code.co_filename and _package(frame) != _package(frames[-1])
            if not is_foreign and "Suspended" not in code.co_names and _has_cleanup(frame):
                return f"{code.co_qualname} at line {frame.f_lineno}"
    return None


def _package(frame: FrameType) -> str:
    return module_of(frame).partition(".")[0]


def _has_cleanup(frame: FrameType) -> bool:
    code, line = frame.f_code, frame.f_lineno or 0
    if not _is_guarded(code, frame.f_lasti):
        return False
    if (blocks := _blocks_in(code.co_filename)) is None:
        return True
    for block in blocks:
        if block.lineno < code.co_firstlineno or not block.body[0].lineno <= line <= block.end_lineno:
            continue
        if isinstance(block, ast.With | ast.AsyncWith):
            if not all(_is_local(item.context_expr, frame) for item in block.items):
                return True
        elif any(map(_has_effect, _exits_of(block, line))):
            return True
    return False


@functools.lru_cache(1024)
def _is_guarded(code: CodeType, offset: int) -> bool:
    """Whether any `with`, `finally` or catch-all encloses the instruction. This needs no source."""
    bytecode: Any = dis.Bytecode(code)
    for _ in bytecode.exception_entries:
        entry = next((each for each in bytecode.exception_entries if each.start <= offset < each.end), None)
        if entry is None:
            break
        offset = entry.target
        names = [each.opname for each in bytecode if each.offset >= offset]
        if names[0] == "PUSH_EXC_INFO":
            clauses = names[: names.index("RERAISE")]
            if "BaseException" in code.co_names or not any(name.startswith("CHECK_E") for name in clauses):
                return True
    return False


@functools.lru_cache(64)
def _blocks_in(filename: str) -> list[Any] | None:
    try:
        tree = ast.parse("".join(linecache.getlines(filename)))
    except SyntaxError:  # the file has changed since its import
        return None
    return [
        each for each in ast.walk(tree) if isinstance(each, ast.With | ast.AsyncWith | ast.Try | ast.TryStar)
    ] or None


def _exits_of(block: Any, line: int) -> Iterator[list[ast.stmt]]:
    for clause in block.handlers if line <= block.body[-1].end_lineno else ():
        if clause.type is None or "BaseException" in ast.unparse(clause.type):
            yield clause.body
    if block.finalbody and line < block.finalbody[0].lineno:
        yield block.finalbody


def _has_effect(statements: list[ast.stmt]) -> bool:
    for statement in statements:
        nodes = list(ast.walk(statement))
        if any(_name_of(node) in ("step", "astep", "steps") for node in nodes):
            return False  # a step raises the suspension again
        for node in nodes:
            if isinstance(node, ast.Call) and _name_of(node.func) not in _LOCAL_CALLS:
                return True
            if isinstance(node, ast.Subscript | ast.Attribute) and not isinstance(node.ctx, ast.Load):
                return True
    return False


def _name_of(node: ast.AST) -> str:
    return str(getattr(node, "attr", getattr(node, "id", "")))


def _is_local(manager: ast.expr, frame: FrameType) -> bool:
    first, *attributes = ast.unparse(manager).partition("(")[0].split(".")
    value = ChainMap(dict(frame.f_locals), frame.f_globals, frame.f_builtins).get(first)
    for name in attributes:
        value = getattr(value, name, None) if type(value) is ModuleType else inspect.getattr_static(value, name, None)
    kind: Any = value if issubclass(type(value), type | FunctionType | BuiltinFunctionType) else type(value)
    package = str(getattr(kind, "__module__", "")).partition(".")[0]
    code = getattr(inspect.unwrap(getattr(kind, "__exit__", getattr(kind, "__aexit__", kind))), "__code__", None)
    if code is not None and "Suspended" in code.co_names:
        return True
    return package in _LOCAL_PACKAGES or (package == "contextlib" and kind.__name__ in _LOCAL_MANAGERS)
