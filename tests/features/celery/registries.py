"""Prints what Penstock changes in Celery, kombu, billiard and Flower. With a broker URL, it also builds workers."""

import importlib
import json
import sys

from celery.utils.dispatch import Signal
from kombu.transport import TRANSPORT_ALIASES

import celery

PACKAGES = ("celery", "kombu", "billiard", "flower")
MODULES = """
app.amqp app.control app.trace apps.worker backends.redis backends.rpc beat bin.celery canvas concurrency.prefork
concurrency.solo concurrency.thread events.dispatcher events.receiver worker.consumer worker.control worker.strategy
"""


def contents(value):
    if isinstance(value, Signal):
        return [key for key, _ in value.receivers]
    return value.copy() if type(value) in (dict, set, list) else value


def snapshot():
    """Has the attributes of every loaded module and of its classes, with copies of their collections."""
    found = {}
    for name, module in list(sys.modules.items()):
        if name.partition(".")[0] in PACKAGES:
            classes = [value for value in vars(module).values() if is_class(value)]
            owners = {name: module} | {f"{name}.{cls.__name__}": cls for cls in classes if cls.__module__ == name}
            for prefix, owner in owners.items():
                found[prefix] = {key: contents(value) for key, value in vars(owner).items()}
    return found


def is_class(value):
    return issubclass(type(value), type)  # isinstance would evaluate Celery's proxies


def changes(before):
    def is_same(old, new):
        return old is new or (type(old) in (dict, set, list) and old == new)

    after, missing = snapshot(), object()
    return sorted(
        f"{owner}.{key}"
        for owner, old in before.items()
        for key in old.keys() | after[owner].keys()
        if not is_same(old.get(key, missing), new := after[owner].get(key, missing))
        and not (key not in old and (type(new) is type(sys) or key.startswith("__annotat")))
    )


def use(url):
    """Returns the names of the application's objects that come from Penstock."""
    app = celery.Celery(broker=url, backend="rpc://", set_as_current=False)
    app.send_task("shop.add").ready()
    consumer = app.WorkController(pool="solo").consumer
    handlers = consumer.blueprint["celery.worker.consumer.control.Control"].box.node.handlers
    objects = {**handlers, **consumer.blueprint.steps, "get_task_meta": app.backend.get_task_meta}
    objects["task_received"] = next(iter(celery.signals.task_received._live_receivers(consumer)), None)
    return sorted(name for name, value in objects.items() if is_penstocks(getattr(value, "func", value)))


def is_penstocks(value):
    origin = value.__code__.co_filename if hasattr(value, "__code__") else type(value).__module__.replace(".", "/")
    return "penstock/celery/" in origin


if __name__ == "__main__":
    for module in MODULES.split():
        importlib.import_module(f"celery.{module}")
    importlib.import_module("flower.app")
    TRANSPORT_ALIASES.pop("penstock", None)  # the plug-in has added it if the package's metadata is on the path
    before = snapshot()
    importlib.import_module("penstock.celery")
    report = {"import": changes(before)}
    if urls := sys.argv[1:]:
        use(urls[-1])  # fills Celery's own caches
        before = snapshot()
        report["applications"] = [use(url) for url in urls]
        report["use"] = changes(before)
    print(json.dumps(report))
