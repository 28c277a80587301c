"""An upsert resets the settings that are None, and keeps those that it omits."""

from __future__ import annotations

from typing import Any

from penstock import NewTask, default_client
from penstock.testing import TestBroker


def test_none_and_an_empty_list_reset_throttle_settings(penstock_broker: TestBroker) -> None:
    throttles = default_client().throttles
    resets: dict[str, Any] = {"types": [], "groups": None, "per": None, "rate": None}
    throttles.upsert("api", queues=["q"], max_running=1, **resets)
    throttles.upsert("api", types=["t"], groups=["g"], per="type", rate={"tasks": 5, "period": 1})
    api = throttles.upsert("api", **resets)
    assert (list(api.types), list(api.groups), api.per, api.rate) == ([], [], "all", None)
    assert (list(api.queues), api.max_running) == (["q"], 1)


def test_none_resets_schedule_settings(penstock_broker: TestBroker) -> None:
    schedules, task = default_client().schedules, NewTask("q", "t")
    resets: dict[str, Any] = {"overlap": None, "start_within": None}
    schedules.upsert("tick", task, cron="@daily", overlap="skip", start_within=60, note="kept")
    tick = schedules.upsert("tick", task, cron="@daily", **resets)
    assert (tick.overlap, tick.start_within, tick.note) == ("allow", None, "kept")
