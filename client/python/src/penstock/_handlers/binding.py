"""A handler together with the middleware and hooks that apply to it in one worker."""

from __future__ import annotations

from collections.abc import Callable
from contextlib import AbstractAsyncContextManager, AbstractContextManager, AsyncExitStack
from typing import Any

from penstock._context import Context
from penstock._handlers.handlers import Handler
from penstock._hooks import Hooks

Middleware = Callable[[Context], AbstractContextManager[Any] | AbstractAsyncContextManager[Any]]


class BoundHandler(Handler):
    def __init__(self, handler: Handler, middleware: list[Middleware], hooks: Hooks) -> None:
        vars(self).update(vars(handler))
        self.middleware = middleware
        self.hooks = hooks


async def enter(stack: AsyncExitStack, manager: Any) -> None:
    if hasattr(manager, "__aenter__"):
        await stack.enter_async_context(manager)
    else:
        stack.enter_context(manager)
