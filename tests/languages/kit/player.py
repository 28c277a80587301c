"""Plays the steps of one case."""

import contextlib
import functools
import itertools
import time
from collections.abc import Callable
from typing import Any

from kit.access import Access
from kit.broker import Broker
from kit.caller import Refused
from kit.certificates import Certificates
from kit.cluster import Cluster
from kit.driver import Driver, Json
from kit.nginx import Nginx
from kit.output import read_output
from kit.problem import LIMIT, BadCase, Problem
from kit.producer import Producer
from kit.proxy import Proxy
from kit.relay import Relay
from kit.scraper import Scraper
from kit.values import Names

_OF_WORKERS = {"work", "drain", "stop", "health", "metrics"}
_KIT_FIELDS = {"ok", "fails", "later", "repeat", "as", "despite"}
_MADE_UP = {"types": [{"type": "work"}], "concurrency": 4, "drain_grace": 5}
"""Of workers."""
_EVENT_NAMES = ("event", "of", "worker", "run", "task_id", "step")
"""Which event is meant; its other fields are compared."""
_LONG_TEXT = "a" + "ß" * 20_000
"""Longer than any text that the broker takes whole; a cut at an even number of bytes would break a letter."""
_PAUSE = 0.02
"""Between two questions about what the broker does not announce."""


def _with_defaults(task: Json) -> Json:
    return {"queue": "$queue", **({} if "workflow" in task else {"type": "work"}), **task}


def _with_tasks(request: Json) -> Json:
    """The request, with the queue and the type of tasks that do not say theirs."""
    filled = dict(request)
    for name in ("tasks", "enqueue"):
        if name in request:
            filled[name] = [_with_defaults(task) for task in request[name]]
    if "task" in request:
        filled["task"] = _with_defaults(request["task"])
    if "schedule" in request:
        filled["schedule"] = _with_tasks(request["schedule"])
    return filled


def names_of_case(number: int) -> Names:
    """Those that a case has before its first step."""
    return Names({"queue": f"case{number}", "name": f"name{number}", "long_text": _LONG_TEXT})


class Player:
    """The parts of one case: names, networks, clients and workers. close() ends them."""

    def __init__(
        self,
        broker: Broker | Cluster,
        driver: Driver,
        names: Names,
        access: Access | None,
        cleanup: contextlib.ExitStack,
    ) -> None:
        """`cleanup` gets the servers and processes that must end even if the case fails."""
        self._cleanup = cleanup
        self._broker = broker
        self._driver = self._shared_driver = driver
        self._names = names
        self._access = access
        self._await_jwt_expiry: Callable[[], None] | None = None
        self._relays: dict[str, Relay] = {}
        self._proxies: dict[str, Proxy | Nginx] = {}
        self._clients: set[str] = set()
        self._workers: set[str] = set()
        self._producer: Producer | None = None
        self._outcomes: dict[str | None, Json | None] = {}  # by task type; None stands for all other types
        self._later: dict[str, tuple[list[int], str]] = {}
        self._steps: dict[str, Callable[[Json], None]] = {
            "do": self._do,
            "answer": self._answer,
            "event": self._event,
            "none": self._none,
            "logged": lambda step: self._driver.await_log(self._names.fill(step["logged"])),
            "not_logged": lambda step: self._driver.check_not_logged(self._names.fill(step["not_logged"])),
            "broker": self._steer_broker,
            "call": self._call,
            "task": self._task,
            "network": self._network,
            "handlers": self._handlers,
            "access": self._change_access,
            "token_file": self._write_token_file,
            "jwt": self._jwt,
            "cluster": self._steer_cluster,
            "producer": self._steer_producer,
            "driver": self._start_driver,
            "freeze": self._freeze,
            "proxy": self._steer_proxies,
            "tls_files": self._write_tls_files,
            "scrape": self._scrape,
            "output": self._output,
            "pending": self._pending,
        }

    def play(self, step: Json) -> None:
        """Problem: it came out otherwise."""
        self._steps[next(iter(step))](step)

    def close(self) -> None:
        """Ends everything that the case began. Problem: something does not end, or nothing was lost that should be."""
        missed = [name for name, relay in self._relays.items() if relay.losses_left()]
        if self._producer is not None:
            raise BadCase("a producer that is started has to be stopped")
        if isinstance(self._broker, Broker):
            self._broker.call("DevService.StartBroker", {})
        for relay in self._relays.values():
            relay.heal()
        self._driver.on_run(None)
        for run in self._driver.open_runs():
            self._driver.send({"do": "end", "run": run, "outcome": "done"})
        for worker in sorted(self._workers):
            self._check_ok({"do": "stop", "worker": worker})
        for client in sorted(self._clients):
            self._check_ok({"do": "close", "client": client})
        self._delete_rules()
        self._driver.forget()
        if self._driver is not self._shared_driver:
            self._driver.close()
        if missed:
            raise Problem(f"nothing was lost on the network of {', '.join(missed)}, so the case shows nothing")

    def _delete_rules(self) -> None:
        """What would go on in other cases."""
        for kind in ("Schedule", "Throttle"):
            for rule in self._broker.call(f"{kind}Service.List{kind}s", {}).get(f"{kind.lower()}s", []):
                self._broker.call(f"{kind}Service.Delete{kind}", {"name": rule["name"]})

    def _check_ok(self, request: Json) -> None:
        said = self._driver.ask(request)
        if "error" in said:
            raise Problem(f"{request['do']} at the end of the case: {said['error']}")

    def _relay(self, name: str) -> Relay:
        if name not in self._relays:
            self._relays[name] = Relay(self._broker.endpoint)
            self._cleanup.callback(self._relays[name].close)
            self._names.save(f"{name}_address", self._relays[name].endpoint)
        return self._relays[name]

    def _endpoint(self, name: str) -> str:
        """What a client or worker is told. In a cluster it has a network only if the case has named that before."""
        if name in self._proxies:
            return self._proxies[name].endpoint
        if isinstance(self._broker, Broker):
            return self._relay(name).endpoint
        leader = self._relays[name].endpoint if name in self._relays else "$leader"
        return str(self._names.fill(f"{leader},$follower,$other_follower"))

    # --- the driver ---

    def _start_driver(self, step: Json) -> None:
        if self._driver is not self._shared_driver:
            self._driver.kill()
        elif self._clients or self._workers:
            raise BadCase("a case must start its own driver before its first client or worker")
        self._clients.clear()
        self._workers.clear()
        self._driver = Driver(self._driver.command, self._driver.note, self._names.fill(step["driver"]))
        self._cleanup.callback(self._driver.kill)

    def _do(self, step: Json) -> None:
        what = step["do"]
        request = {key: value for key, value in step.items() if key not in _KIT_FIELDS}
        if what in _OF_WORKERS:
            request = {"worker": "w", **request}
        elif "run" not in request:
            request = {"client": "c", **request}
        if what == "work":
            name = "$name" if request["worker"] == "w" else f"$name.{request['worker']}"
            request = {**_MADE_UP, "name": name, "queues": ["$queue"], **request}
        request = self._names.fill(_with_tasks(request))
        self._begin(request)
        if request.get("endpoint", "") is None:
            del request["endpoint"]
        if "despite" in step:
            self._ask_despite(step, request)
            return
        numbers = [self._driver.send(request) for _ in range(step.get("repeat", 1))]
        if "as" in step:
            self._names.save(step["as"], numbers[0])
        if "later" in step:
            self._later[step["later"]] = (numbers, what)
        else:
            self._compare_answers(step, numbers, what)
        if what == "open" and "fails" in step:
            self._clients.discard(request["client"])  # there is none to close

    def _ask_despite(self, step: Json, request: Json) -> None:
        """Asks again as long as the answer is an error that the case expects to pass."""
        deadline = time.monotonic() + LIMIT
        said = self._driver.ask(request)
        while said.get("error", {}).get("code") == step["despite"] and time.monotonic() < deadline:
            time.sleep(_PAUSE)
            said = self._driver.ask(request)
        self._compare(step, said.get("ok"), said.get("error"), request["do"])

    def _begin(self, request: Json) -> None:
        """Says where the broker is; opens a client that the case did not open itself."""
        what = request["do"]
        if what == "work":
            self._workers.add(request["worker"])
            request.setdefault("endpoint", self._endpoint(request["worker"]))
            if request.get("health_address") == "auto":
                request["health_address"] = self._scraper.address
        elif what == "open":
            self._clients.add(request["client"])
            request.setdefault("endpoint", self._endpoint(request["client"]))
        elif what == "close":
            self._clients.discard(request["client"])
        elif what == "stop":
            self._workers.discard(request["worker"])
        elif "client" in request and request["client"] not in self._clients:
            self._clients.add(request["client"])
            endpoint = self._endpoint(request["client"])
            self._check_ok({"do": "open", "client": request["client"], "endpoint": endpoint})

    def _answer(self, step: Json) -> None:
        numbers, what = self._later.pop(step["answer"])
        self._compare_answers(step, numbers, what)

    def _pending(self, step: Json) -> None:
        numbers, what = self._later[step["pending"]]
        if any(map(self._driver.has_response, numbers)):
            raise Problem(f"{what}: expected it to wait, but it has returned")

    def _output(self, step: Json) -> None:
        expected = self._names.fill(step)
        request = {"do": "stream", "client": "c", "task_id": expected.pop("output"), "after": expected.pop("after", 0)}
        self._begin(request)
        self._explain("output", expected, read_output(self._driver, request))

    def _compare_answers(self, step: Json, numbers: list[int], what: str) -> None:
        for number in numbers:
            said = self._driver.answer(number, what)
            if what == "work" and "error" in said:
                self._workers.clear()  # there is none to stop
            self._compare(step, said.get("ok"), said.get("error"), what)

    def _compare(self, step: Json, ok: Any, error: Any, what: str) -> None:
        if "fails" in step:
            if error is None:
                raise Problem(f"{what}: expected an error, came {ok}")
            wanted = step["fails"]
            wanted = {"code": wanted} if isinstance(wanted, str) else wanted
            self._check(what, wanted, error)
        elif error is not None:
            raise Problem(f"{what}: came the error {error}")
        elif "ok" in step:
            self._check(what, step["ok"], ok)

    def _check(self, what: str, wanted: Any, came: Any) -> None:
        self._explain(what, self._names.fill(wanted), came)

    def _explain(self, what: str, wanted: Any, came: Any) -> None:
        """Problem: it is something else; says of what, and what is different. `wanted` is filled in already."""
        try:
            self._names.check(wanted, came)
        except Problem as problem:
            raise Problem(f"{what}: {problem}") from None

    def _event(self, step: Json) -> None:
        step = self._names.fill(step)
        names = {key: step[key] for key in _EVENT_NAMES if isinstance(step.get(key), str | int)}
        until, task_type = step.pop("until", None), step.pop("type", None)
        what = " ".join(str(value) for value in names.values())
        seen: list[Json] = []

        def wanted(event: Json) -> bool:
            if any(event.get(key) != value for key, value in names.items()):
                return False
            if task_type is not None and event["spec"]["type"] != task_type:
                return False
            seen[:] = [event]
            return until is None or self._names.fits(until, event)

        try:
            event = self._driver.event(wanted, what)
        except Problem as problem:
            if seen and until is not None:
                self._explain(what, until, seen[0])
            raise problem
        self._explain(what, step, event)

    def _none(self, step: Json) -> None:
        wanted = self._names.fill(step["none"])
        if found := self._driver.events(lambda event: self._names.fits(wanted, event)):
            raise Problem(f"expected no such event, came {found[0]}")

    def _handlers(self, step: Json) -> None:
        self._outcomes[step.get("type")] = self._names.fill(step["handlers"])
        self._driver.on_run(self._automatic_end)

    def _automatic_end(self, run: Json) -> Json | None:
        spec = run["spec"]
        order = self._outcomes.get(spec["type"], self._outcomes.get(None))
        if order is None:
            return None
        if order["outcome"] == "echo":
            order = {"outcome": "done", "result": spec.get("payload", ""), "content_type": spec.get("content_type", "")}
        return {"do": "end", "run": run["run"], **order}

    # --- a worker's health port ---

    @functools.cached_property
    def _scraper(self) -> Scraper:
        return self._cleanup.enter_context(contextlib.closing(Scraper()))

    def _scrape(self, step: Json) -> None:
        deadline = time.monotonic() + LIMIT
        while True:
            values = self._scraper.scrape()
            # Unlike a field of a message, a missing sample does not equal 0.
            wrong = {
                name: values.get(name)
                for name, wanted in step["scrape"].items()
                if (name in values) == (wanted is None) or not self._names.fits(wanted, values.get(name))
            }
            if not wrong:
                return
            if time.monotonic() > deadline:
                raise Problem(f"scrape: expected {step['scrape']}, got {wrong}")
            time.sleep(_PAUSE)

    # --- the broker ---

    def _steer_broker(self, step: Json) -> None:
        words = str(step["broker"]).split()
        if words == ["stop"]:
            self._broker.call("DevService.StopBroker", {})
        elif words == ["start"]:
            self._broker.call("DevService.StartBroker", {})
        elif words[0] == "advance" and len(words) == 2:
            self._broker.call("DevService.AdvanceClock", {"by": float(words[1])})
        else:
            raise BadCase(f"a broker cannot {step['broker']}")

    def _call(self, step: Json) -> None:
        name = step["call"]
        request = self._names.fill(step.get("with", {}))
        deadline = time.monotonic() + LIMIT
        for _ in itertools.count():
            try:
                ok, error = self._broker.call(name, request), None
            except Refused as refused:
                ok, error = None, {"code": refused.code, "message": refused.message}
            if "until" not in step or self._names.fits(self._names.fill(step["until"]), ok):
                break
            if time.monotonic() > deadline:
                self._check(name, step["until"], ok)
            time.sleep(_PAUSE)
        self._compare(step, ok, error, name)

    def _task(self, step: Json) -> None:
        task_id = self._names.fill(step["task"])
        what = f"task {task_id} in the broker"
        if "until" in step:
            until = self._names.fill(step["until"])
            last = None
            try:
                for last in self._broker.watch(task_id):
                    if self._names.fits(until, last):
                        break
                else:
                    self._explain(what, until, last)
            except Refused as refused:
                if refused.code == "DEADLINE_EXCEEDED":
                    self._explain(what, until, last)
                raise Problem(f"{what}: {refused}") from None
        if "is" in step:
            try:
                task = self._broker.call("TaskService.GetTask", {"task_id": task_id, "include_payload": True})["task"]
            except Refused as refused:
                raise Problem(f"{what}: {refused}") from None
            self._check(what, step["is"], task)

    # --- a cluster ---

    def _steer_cluster(self, step: Json) -> None:
        if not isinstance(self._broker, Cluster):
            raise BadCase("only a case with `cluster: true` has a cluster")
        self._broker.do(step["cluster"])

    def _steer_producer(self, step: Json) -> None:
        if step["producer"] == "start" and self._producer is None:
            task = {"queue": step.get("queue", "$queue.p"), "type": "work"}
            request = self._names.fill({"do": "enqueue", "client": "c", "task": task})
            self._begin(request)
            self._producer = Producer(self._driver, request)
        elif step["producer"] == "stop" and self._producer is not None:
            producer, self._producer = self._producer, None
            producer.stop()
            producer.check_stored(self._broker.call)
        else:
            raise BadCase(f"a producer cannot {step['producer']} now")

    # --- access ---

    def _files(self) -> Access:
        if self._access is None:
            raise BadCase("only a case with `access` has an access file and a token file")
        return self._access

    def _change_access(self, step: Json) -> None:
        if not isinstance(self._broker, Broker):
            raise BadCase("cases share the access file of a cluster, so none may change it")
        token = self._files().write(step["access"])
        self._broker.use_token(token)
        self._call({"call": "AccessService.GetCaller", "until": {"access_controlled": True}})

    def _write_token_file(self, step: Json) -> None:
        self._files().write_token_file(step["token_file"])

    def _jwt(self, step: Json) -> None:
        if step["jwt"] in ("rotate", "issue"):
            from kit.jwt_rotation import JwtRotation  # only this step needs python3-jwt

            rotation = JwtRotation(self._files().write_token_file, repeats=step["jwt"] == "rotate")
            self._cleanup.callback(rotation.close)
            self._names.save("lasting_jwt", rotation.token(3600))
            self._await_jwt_expiry = rotation.await_expiry
            rule = {"who": ["group:corp:team"], "queues": ["$queue"], "rights": ["all"]}
            self._change_access({"access": {"issuers": [rotation.issuer.entry()], "rules": [rule]}})
        elif step["jwt"] == "expire" and self._await_jwt_expiry:
            self._await_jwt_expiry()
        else:
            raise BadCase("expected `jwt: rotate` or `jwt: issue`, and then `jwt: expire`")

    # --- the network ---

    def _freeze(self, step: Json) -> None:
        self._driver.freeze(step["freeze"], lambda: self._network(step) if "network" in step else None)

    def _network(self, step: Json) -> None:
        self._for_each_name(step["network"], lambda name, what: self._relay(name).do(what))

    def _for_each_name(self, orders: Json, action: Callable[[str, Any], None]) -> None:
        for names, what in self._names.fill(orders).items():
            for name in names.split():
                try:
                    action(name, what)
                except Problem as problem:
                    raise Problem(f"{name}: {problem}") from None

    # --- proxies and TLS ---

    def _steer_proxies(self, step: Json) -> None:
        self._for_each_name(step["proxy"], self._steer_proxy)

    def _steer_proxy(self, name: str, what: Any) -> None:
        if name not in self._proxies:
            self._proxies[name] = Nginx(self._broker.endpoint) if what == "nginx" else Proxy(self._broker.endpoint)
            self._cleanup.callback(self._proxies[name].close)
        proxy = self._proxies[name]
        if isinstance(what, dict) and isinstance(proxy, Proxy):
            proxy.restart(self._certificates.server_context(**what))
        elif what != "nginx":
            proxy.do(what)

    @functools.cached_property
    def _certificates(self) -> Certificates:
        return self._cleanup.enter_context(contextlib.closing(Certificates()))

    def _write_tls_files(self, step: Json) -> None:
        for name, path in self._certificates.install(**self._names.fill(step["tls_files"])).items():
            self._names.save(name, path)
