"""Where tokens come from, and what is kept from whom. tests/languages/cases/access.yaml has the calls that are refused."""

from __future__ import annotations

import asyncio
import hashlib
import traceback
from collections.abc import Iterator
from datetime import timedelta
from pathlib import Path

import pytest

from penstock import Client, Worker, errors
from penstock._rpc import token as _token
from penstock._rpc.token import Token
from penstock.testing import TestBroker

ANN = "pst_" + "a" * 43
RITA = "pst_" + "r" * 43


def shown(token: Token, *, fresh: bool = False) -> str | None:
    metadata = token.metadata(fresh=fresh)
    return None if metadata is None else dict(metadata)["authorization"].removeprefix("Bearer ")


@pytest.fixture
def file(tmp_path: Path) -> Path:
    return tmp_path / "token"


@pytest.fixture
def broker(tmp_path: Path) -> Iterator[TestBroker]:
    lines = [
        "rules:",
        "  - {who: [ann], queues: [mail], rights: [all]}",
        "  - {who: [rita], queues: [mail], rights: [read]}",
    ]
    lines.append("tokens:")
    for who, token in (("ann", ANN), ("rita", RITA)):
        digest = hashlib.sha256(token.encode()).hexdigest()
        lines.append(f"  - {{who: {who}, sha256: {digest}, ends: 2099-01-01T00:00:00Z}}")
    (tmp_path / "access.yaml").write_text("\n".join(lines))
    with TestBroker("--access.file", str(tmp_path / "access.yaml")) as made:
        yield made


def test_options_come_before_the_file_variable_and_that_before_the_token_variable(
    file: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    file.write_text("of-file")
    monkeypatch.setenv("PENSTOCK_TOKEN", "")
    monkeypatch.setenv("PENSTOCK_TOKEN_FILE", "")
    assert shown(Token()) is None
    monkeypatch.setenv("PENSTOCK_TOKEN", " of-variable\n")
    assert shown(Token()) == "of-variable"
    monkeypatch.setenv("PENSTOCK_TOKEN_FILE", str(file))
    assert shown(Token()) == "of-file"
    assert shown(Token("of-option")) == "of-option"


def test_a_file_may_be_written_as_windows_does(file: Path) -> None:
    file.write_bytes(f"\ufeff {ANN}\r\n\r\n".encode())
    assert shown(Token(file=file)) == ANN


@pytest.mark.parametrize(
    "content",
    [b"", b" \n", b"secret secret", b"secret\nsecret", b"secret\xff", b"secret\0", b"secret" * 2390, b"\xff\xfes\0"],
)
def test_a_file_that_holds_no_token_is_named_and_its_content_is_not(file: Path, content: bytes) -> None:
    file.write_bytes(content)
    with pytest.raises(errors.InvalidArgument) as raised:
        Client(token_file=file)
    assert str(file) in str(raised.value)
    assert raised.value.field == "token_file"
    assert "secret" not in str(raised.value).replace(str(file), "")


def test_a_token_in_the_wrong_place_is_not_shown(monkeypatch: pytest.MonkeyPatch) -> None:
    with pytest.raises(errors.InvalidArgument, match="token: must be") as raised:
        Worker(token=f"Bearer {ANN}")
    assert ANN not in str(raised.value)
    monkeypatch.setenv("PENSTOCK_TOKEN_FILE", ANN)
    with pytest.raises(errors.InvalidArgument, match="PENSTOCK_TOKEN_FILE: expected a file path") as raised:
        Client()
    assert ANN not in "".join(traceback.format_exception(raised.value))


def test_a_file_is_read_again_after_a_second_and_the_last_token_outlives_it(
    file: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    now = 0.0
    monkeypatch.setattr(_token, "monotonic", lambda: now)
    file.write_text("first")
    token = Token(file=file)
    file.write_text("second")
    assert shown(token) == "first"
    now = 1.5
    assert shown(token) == "second"
    file.write_text("third")
    assert shown(token, fresh=True) == "third"
    file.write_text("")
    assert shown(token, fresh=True) == "third"
    file.unlink()
    assert shown(token, fresh=True) == "third"


def test_a_worker_enqueues_its_own_tasks_with_its_token(broker: TestBroker, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("PENSTOCK_ENDPOINT", broker.endpoint)
    worker = Worker(queues=["mail"], token=ANN)

    @worker.task("greet")
    def greet() -> str:
        return "hello"

    with worker:
        assert greet.enqueue().wait(600) == "hello"
    assert ANN not in repr(vars(worker))


def test_a_result_that_is_withheld_is_an_error(broker: TestBroker, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("PENSTOCK_TOKEN", ANN)
    worker = Worker(queues=["mail"], endpoint=broker.endpoint)
    worker.handler("greet")(lambda: "hello")
    with worker:
        task = broker.client().enqueue("mail", "greet")
        assert task.wait(600) == "hello"
    info = broker.client(token=RITA).get(task)
    assert info.withheld
    with pytest.raises(errors.PermissionDenied, match="read-payloads"):
        info.value()


def test_a_broker_for_tests_does_not_mind_the_token_of_its_user(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("PENSTOCK_TOKEN", ANN)
    with TestBroker() as broker:
        broker.client().enqueue("mail", "greet")
        broker.advance(1)


def test_a_link_to_a_result_holds_as_long_as_was_asked_for() -> None:
    with TestBroker("--web.address", "127.0.0.1:0", still_clock=True) as broker:
        client = broker.client()
        task = client.enqueue("mail", "greet")
        usual = client.result_link(task)
        short = asyncio.run(client.as_async().result_link(task, lifetime=60))
        assert usual.url.startswith("http://127.0.0.1:")
        assert short.expire_time < usual.expire_time - timedelta(hours=23)
