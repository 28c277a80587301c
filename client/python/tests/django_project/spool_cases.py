"""`enqueue_on_commit` uses the spool that the settings name."""

from pathlib import Path
from typing import Any

import pytest
from django.db.transaction import atomic, set_rollback

from penstock import NewTask, default_client
from penstock.django import enqueue_on_commit
from penstock.testing import TestBroker


@pytest.mark.django_db(transaction=True, databases="__all__")
def test_a_commit_during_an_outage_is_spooled(settings: Any, penstock_broker: TestBroker, tmp_path: Path) -> None:
    settings.PENSTOCK = {**settings.PENSTOCK, "SPOOL_DIR": tmp_path / "production", "SPOOL_TIMEOUT": 0.01}
    penstock_broker.stop()
    with atomic():
        enqueue_on_commit(NewTask("q", "discarded"))
        set_rollback(True)
    with atomic():
        enqueue_on_commit(NewTask("q", "committed"))
        assert default_client().spool_status().pending == 0
    penstock_broker.start()
    default_client().flush_spool(240)
    assert [task.type for task in penstock_broker.client().list("q")] == ["committed"]
    assert not (tmp_path / "production").exists()
