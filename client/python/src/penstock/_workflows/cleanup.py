"""Finds the cleanup code that a suspension is about to run, although the workflow has not ended."""

from __future__ import annotations

import ast
import dis
import functools
import inspect
import linecache
from collections import ChainMap
from collections.abc import Iterator, Mapping
from contextvars import ContextVar
from types import BuiltinFunctionType, CodeType, FrameType, FunctionType, ModuleType
from typing import Any

from penstock._workflows.branches import handler_frames, module_of
from penstock._workflows.survey import Survey

# The context managers of these packages, and these calls, release only what the next run sets up again.
_LOCAL_PACKAGES = {
    "_io", "_pytest", "_thread", "aiohttp", "anyio", "asyncio", "concurrent", "decimal", "httpx", "io", "opentelemetry",
    "pathlib", "penstock", "prometheus_client", "requests", "sentry_sdk", "structlog", "threading", "warnings",
}  # fmt: skip
_LOCAL_MODULES = {"django.utils.timezone", "django.utils.translation"}
_LOCAL_MANAGERS = {"aclosing", "closing", "nullcontext", "suppress"}
_LOCAL_CALLS = {
    "aclose", "cancel", "close", "debug", "done", "error", "exception", "format", "gather", "info", "int", "join",
    "labels", "len", "log", "monotonic", "now", "observe", "perf_counter", "print", "repr", "round", "shutdown", "str",
    "time", "total_seconds", "warning",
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
    scope = ChainMap(dict(frame.f_locals), frame.f_globals, frame.f_builtins)
    for block in blocks:
        if block.lineno < code.co_firstlineno or not block.body[0].lineno <= line <= block.end_lineno:
            continue
        if isinstance(block, ast.With | ast.AsyncWith):
            if not all(_is_local(item.context_expr, scope) for item in block.items):
                return True
        elif any(_has_effect(each, scope) for each in _exits_of(block, line)):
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


def _has_effect(statements: list[ast.stmt], scope: Mapping[str, Any]) -> bool:
    for statement in statements:
        nodes = list(ast.walk(statement))
        if any(_name_of(node) in ("step", "astep", "steps") for node in nodes):
            return False  # a step raises the suspension again
        for node in nodes:
            if isinstance(node, ast.Call) and not _is_local_call(node.func, scope):
                return True
            if isinstance(node, ast.Subscript | ast.Attribute) and not isinstance(node.ctx, ast.Load):
                return True
    return False


def _name_of(node: ast.AST) -> str:
    return str(getattr(node, "attr", getattr(node, "id", "")))


def _is_local_call(function: ast.expr, scope: Mapping[str, Any]) -> bool:
    return _name_of(function) in _LOCAL_CALLS or _resolve(function, scope) is ContextVar.reset


def _resolve(expression: ast.expr, scope: Mapping[str, Any]) -> Any:
    first, *attributes = ast.unparse(expression).partition("(")[0].split(".")
    value = scope.get(first)
    for name in attributes:
        value = getattr(value, name, None) if type(value) is ModuleType else inspect.getattr_static(value, name, None)
    return value


def _is_local(manager: ast.expr, scope: Mapping[str, Any]) -> bool:
    value = _resolve(manager, scope)
    kind: Any = value if issubclass(type(value), type | FunctionType | BuiltinFunctionType) else type(value)
    module = str(getattr(kind, "__module__", ""))
    if module.partition(".")[0] in _LOCAL_PACKAGES or module in _LOCAL_MODULES:
        return True
    if module == "contextlib":
        return kind.__name__ in _LOCAL_MANAGERS
    function = inspect.unwrap(getattr(kind, "__exit__", getattr(kind, "__aexit__", kind)))
    return isinstance(function, FunctionType) and (
        "Suspended" in function.__code__.co_names or _is_local_generator(function)
    )


def _is_local_generator(function: FunctionType) -> bool:
    """Whether the function of a `@contextmanager` has only local cleanup, such as resetting a context variable."""
    code = function.__code__
    blocks = (
        _blocks_in(code.co_filename) if code.co_flags & (inspect.CO_GENERATOR | inspect.CO_ASYNC_GENERATOR) else None
    )
    lines = {line for _, _, line in code.co_lines()}
    return blocks is not None and not any(
        isinstance(block, ast.With | ast.AsyncWith)
        or any(_has_effect(each, function.__globals__) for each in _exits_of(block, block.lineno))
        for block in blocks
        if block.lineno in lines
    )
