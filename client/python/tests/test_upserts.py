"""An upsert resets the settings that are None, and keeps those that it omits."""

from __future__ import annotations

from typing import Any

from penstock import NewTask, Worker, default_client
from penstock.testing import TestBroker
from worker_support import until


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


def test_none_resets_a_part_of_the_times_or_the_breaker(penstock_broker: TestBroker) -> None:
    client, task = default_client(), NewTask("q", "t")
    client.schedules.upsert("tick", task, cron="@daily", time_zone="Asia/Tokyo")
    assert client.schedules.upsert("tick", task, cron="@daily", time_zone=None).times.time_zone == "UTC"
    client.throttles.upsert("api", circuit_breaker={"window": 5, "failure_percent": 80, "error_types": ["Down"]})
    resets: Any = {"window": None, "error_types": []}
    breaker = client.throttles.upsert("api", circuit_breaker=resets).circuit_breaker
    assert breaker is not None
    assert (breaker["window"], breaker["failure_percent"], breaker["error_types"]) == (20, 80, [])


def test_a_periodic_declaration_resets_what_it_omits(penstock_broker: TestBroker) -> None:
    schedules = default_client().schedules
    schedules.create("q/report", NewTask("q", "report", tags=["old"]), cron="@daily", time_zone="Asia/Tokyo")
    worker = Worker(queues=["q"])
    worker.task("report")(lambda: None).periodic(cron="@weekly")
    with worker:
        until(lambda: schedules.get("q/report").times.cron == "@weekly")
    report = default_client().call("ScheduleService.GetSchedule", {"name": "q/report"})["schedule"]
    assert (report["times"], report["task"].get("tags")) == ({"cron": "@weekly", "timeZone": "UTC"}, None)
