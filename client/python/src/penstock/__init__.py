"""Penstock for Python: a client that enqueues tasks, and a worker that runs them."""

from pkgutil import extend_path

# Stubs that users generate from proto/ are penstock.v1, in a folder of theirs.
__path__ = extend_path(__path__, __name__)

from penstock import errors
from penstock._async_client import AsyncClient
from penstock._client import Client
from penstock._connection import Tls
from penstock._context import Context
from penstock._core import NewTask
from penstock._defaults import default_client
from penstock._models import TaskInfo
from penstock._outcome import Cancelled, Reject, Release, Result, Retry, Snooze
from penstock._registry import Handlers, Task
from penstock._task_id import AsyncTaskId, TaskId
from penstock._version import __version__
from penstock._worker import Worker
from penstock.errors import Error

__all__ = [
    "AsyncClient",
    "AsyncTaskId",
    "Cancelled",
    "Client",
    "Context",
    "Error",
    "Handlers",
    "NewTask",
    "Reject",
    "Release",
    "Result",
    "Retry",
    "Snooze",
    "Task",
    "TaskId",
    "TaskInfo",
    "Tls",
    "Worker",
    "__version__",
    "default_client",
    "errors",
]
