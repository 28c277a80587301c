"""examples/django_shop with gunicorn, PostgreSQL, the relay, a broker that writes to disk, and an SMTP server."""

from __future__ import annotations

import asyncio
import email
import os
import queue
import subprocess
import sys
import threading
import uuid
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import httpx
import pytest
from aiosmtpd.smtp import SMTP
from harness.ports import reserved_port

from penstock import Client
from services import TIMEOUT, Postgres, Program, Start, until

EXAMPLE = Path(__file__).parents[1] / "examples" / "django_shop"


class MailServer:
    """Keeps a sender waiting for the response to its message until `release` is called."""

    def __init__(self, loop: asyncio.AbstractEventLoop) -> None:
        self._loop = loop
        self._responses: list[asyncio.Event] = []
        self.received: queue.Queue[str] = queue.Queue()

    async def handle_DATA(self, server: Any, session: Any, envelope: Any) -> str:  # noqa: N802
        self._responses.append(response := asyncio.Event())
        self.received.put(str(email.message_from_bytes(envelope.content)["Message-ID"]))
        await response.wait()
        return "250 OK"

    def expect(self, order: str) -> None:
        assert self.received.get(timeout=TIMEOUT) == f"<receipt-{order}@example.org>"

    def release(self) -> None:
        self._loop.call_soon_threadsafe(self._responses.pop(0).set)


@pytest.fixture
def mail(monkeypatch: pytest.MonkeyPatch) -> Iterator[MailServer]:
    loop = asyncio.new_event_loop()
    handler = MailServer(loop)
    server = loop.run_until_complete(loop.create_server(lambda: SMTP(handler, hostname="test"), "127.0.0.1", 0))
    monkeypatch.setenv("EMAIL_HOST", "127.0.0.1")
    monkeypatch.setenv("EMAIL_PORT", str(server.sockets[0].getsockname()[1]))
    monkeypatch.setenv("EMAIL_TIMEOUT", str(TIMEOUT))
    thread = threading.Thread(target=loop.run_forever, daemon=True)
    thread.start()
    yield handler
    loop.call_soon_threadsafe(loop.stop)
    thread.join()
    server.close()
    loop.close()


@pytest.fixture
def python(start_program: Start, postgres: Postgres, monkeypatch: pytest.MonkeyPatch) -> Iterator[Start]:
    monkeypatch.setenv("DATABASE_URL", postgres.url)
    monkeypatch.setenv("SECRET_KEY", "test")
    programs = []

    def start(*arguments: str) -> Program:
        programs.append(start_program(sys.executable, *arguments, cwd=EXAMPLE))
        return programs[-1]

    yield start
    for program in programs:
        assert "[warning " not in program.log.read_text()


@pytest.fixture
def endpoint(monkeypatch: pytest.MonkeyPatch) -> Iterator[str]:
    """An address that stays reserved while the broker is down."""
    with reserved_port() as port:
        monkeypatch.setenv("PENSTOCK_ENDPOINT", address := f"127.0.0.1:{port}")
        yield address


def start_broker(start_program: Start, directory: Path, endpoint: str) -> Program:
    program = os.environ["PENSTOCK_BROKER_PROGRAM"]
    flags = ("--http.address", "", "--sessions.grace=1s", "--disk.ballast=0", "--disk.watermark=0")
    return start_program(program, f"--data-dir={directory}/data", f"--grpc.address={endpoint}", *flags)


def relay_program() -> str:
    return str(Path(os.environ["PENSTOCK_BROKER_PROGRAM"]).with_name("penstock-relay"))


def start_relay(start_program: Start, directory: Path, postgres: Postgres) -> Program:
    (directory / "url").write_text(postgres.url)
    before, after = (EXAMPLE / "relay.yaml").read_text().split('url: "postgresql:///shop"')
    (directory / "relay.yaml").write_text(f'{before}url_file: "{directory}/url"{after}')
    environment = {"PENSTOCK_ENDPOINT": os.environ["PENSTOCK_ENDPOINT"]}
    return start_program(relay_program(), f"--config={directory}/relay.yaml", env=environment)


def test_its_migration_has_the_relays_schema() -> None:
    schema = subprocess.check_output([relay_program(), "schema", "postgres"], text=True)
    assert (EXAMPLE / "orders/migrations/0002_outbox.sql").read_text() == schema


def test_its_unit_tests_pass(python: Start) -> None:
    assert python("-m", "pytest", "-q", "-p", "no:cacheprovider").finish() == 0


def test_every_order_gets_its_receipt_despite_restarts(
    python: Start, start_program: Start, postgres: Postgres, mail: MailServer, endpoint: str, tmp_path: Path
) -> None:
    broker = start_broker(start_program, tmp_path, endpoint)
    assert python("manage.py", "migrate").finish() == 0
    worker = python("manage.py", "penstock_worker")
    relay = start_relay(start_program, tmp_path, postgres)
    web = python(
        "-m",
        "gunicorn",
        "--preload",
        "--workers=2",
        "--bind=127.0.0.1:0",
        "--timeout=0",
        "--no-control-socket",
        "shop.wsgi",
    )
    http = httpx.Client(base_url=web.expect(r"Listening at: (\S+) ")[1], timeout=TIMEOUT, trust_env=False)

    def place_order() -> str:
        order = str(uuid.uuid4())
        assert http.post(f"/orders/{order}", data={"email": "customer@example.org", "cents": 1250}).status_code == 201
        return order

    def complete(order: str) -> None:
        mail.release()
        until(lambda: http.get(f"/orders/{order}").json() == {"receipt": "sent"})

    # The broker and the relay crash during a task. An order that is placed in the outage waits in the outbox.
    mail.expect(order := place_order())
    for program in (broker, relay):
        program.kill()
        program.finish()
    waiting = place_order()
    complete(order)
    start_broker(start_program, tmp_path, endpoint)
    start_relay(start_program, tmp_path, postgres)
    mail.expect(waiting)
    complete(waiting)

    # The database restarts between sending and committing: the message is repeated with the same id.
    mail.expect(order := place_order())
    postgres.control("restart")
    mail.release()
    mail.expect(order)
    complete(order)

    # The worker is killed during a task, and its successor is stopped gracefully during the same task.
    mail.expect(order := place_order())
    worker.kill()
    worker.finish()
    mail.release()
    worker = python("manage.py", "penstock_worker")
    mail.expect(order)
    worker.terminate()
    worker.expect("second signal")
    complete(order)
    assert worker.finish() == 0
    assert mail.received.empty()
    http.close()


@pytest.mark.full
@pytest.mark.parametrize("flags", [[], ["--processes"]], ids=["threads", "processes"])
def test_workflows_continue_after_everything_has_restarted(
    flags: list[str],
    python: Start,
    start_program: Start,
    postgres: Postgres,
    mail: MailServer,
    endpoint: str,
    tmp_path: Path,
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setenv("PYTHONPATH", str(Path(__file__).parent / "django_project"), prepend=os.pathsep)
    monkeypatch.setenv("DJANGO_SETTINGS_MODULE", "shop_workflows.settings")
    broker = start_broker(start_program, tmp_path, endpoint)
    assert python("manage.py", "migrate").finish() == 0
    worker = python("manage.py", "penstock_worker", *flags)
    order, trace = str(uuid.uuid4()), uuid.uuid4().hex
    with Client(timeout=TIMEOUT) as client:
        misuse = client.wait_task(client.enqueue("mail", "atomic_handler"), TIMEOUT)
        assert (misuse.dead_reason, misuse.is_workflow) == ("rejected", False)
        assert "open the transaction inside the step's function" in str(misuse.error)

        headers = {"language": "de", "traceparent": f"00-{trace}-{'1' * 16}-01"}
        client.enqueue("mail", "start", {"order": order}, headers=headers).wait(TIMEOUT)
        (root,) = client.list("mail", type="support_case")
        (correction,) = until(lambda: list(client.list("mail", type="orders.correct_address", states=["blocked"])))

        for program in (broker, worker):
            program.kill()
            program.finish()
        start_broker(start_program, tmp_path, endpoint)
        worker = python("manage.py", "penstock_worker", *flags)
        # This task opens a connection that the restart breaks.
        client.enqueue("mail", "orders.send_receipt", {"order_id": str(uuid.uuid4())}).wait(TIMEOUT)
        postgres.control("restart")
        client.signal(correction.id, "approved")
        mail.expect(order)
        mail.release()
        assert client.wait(root.id, TIMEOUT) == {"sent": 1, "receipt": "sent", "language": "de", "trace": trace}
        assert mail.received.empty()
