"""Fixtures of several tests. Tests connect to nothing but what they have set up themselves."""

from __future__ import annotations

import os
from collections.abc import Iterator

import pytest
from harness.ports import reserved_port

from penstock import _warnings

pytest_plugins = ["check_plugin", "services", "sites"]


@pytest.fixture
def refusing_endpoint() -> Iterator[str]:
    """A port of this test's own that refuses connections until the test starts a server on it."""
    with reserved_port() as port:
        yield f"127.0.0.1:{port}"


@pytest.fixture(autouse=True)
def _no_default_endpoint(refusing_endpoint: str, monkeypatch: pytest.MonkeyPatch) -> None:
    """A client without an endpoint must not find a broker of somebody else on the default port."""
    monkeypatch.setenv("PENSTOCK_ENDPOINT", refusing_endpoint)


@pytest.fixture(autouse=True)
def _no_token_of_the_user(monkeypatch: pytest.MonkeyPatch) -> None:
    for name in list(os.environ):
        if name.startswith(("PENSTOCK_TOKEN", "PENSTOCK_TLS")):
            monkeypatch.delenv(name)


@pytest.fixture(autouse=True)
def _no_earlier_warnings(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.delenv("PENSTOCK_IGNORE_WARNINGS", raising=False)
    _warnings.ignored.clear()
    _warnings._logged_at.clear()
