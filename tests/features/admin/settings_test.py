#!/usr/bin/python3
"""A queue keeps only the settings that were chosen, and an update changes only what it names."""

from concurrent.futures import ThreadPoolExecutor
from typing import Any

from admin_case import AdminCase
from harness.cli import CliCase
from harness.messages import Json, child
from harness.tiers import main

FAILED: Json = {"failed": {"error": {"message": "it broke"}}}


class SettingsCase(AdminCase):
    def update(self, mask: str = "", **settings: Any) -> Json:
        paths = ",".join(f"settings.{path}" for path in mask.split())
        request = {"queue": {"name": "q", "settings": settings}, "updateMask": paths, "allowMissing": True}
        return dict(self.call("UpdateQueue", **request)["queue"]["settings"])

    def settings(self, queue: str = "q") -> Json:
        return dict(self.call("GetQueue", name=queue)["queue"]["settings"])

    def chosen(self, queue: str = "q") -> list[str]:
        return list(self.call("GetQueue", name=queue)["queue"].get("chosenSettings", []))


class BrokerOptions(SettingsCase):
    def setUp(self) -> None:
        self.on_disk()
        self.common_options = list(self.b.options)

    def restart(self, *options: str) -> None:
        self.b.stop()
        self.b.options = [*self.common_options, *options]
        self.b.start()

    def test_settings_that_nobody_chose_follow_the_options(self) -> None:
        task = self.start({"type": "h"})
        self.configure("own", runTimeout="1800s", retryPolicy={"jitter": 0})
        self.restart("--retry.max-attempts", "1", "--run-timeout", "2h", "--retention.completed", "10m")
        self.assertEqual((self.get(task)["maxAttempts"], self.get(task)["runTimeout"]), (1, "7200s"))
        self.assertEqual(self.state(self.take("h").end(FAILED)), "dead")
        self.assertEqual((self.chosen(), self.settings()["resultRetention"]), ([], "600s"))
        own = self.settings("own")
        self.assertEqual((own["runTimeout"], own["retryPolicy"]["jitter"]), ("1800s", 0))
        self.assertEqual(own["retryPolicy"]["maxAttempts"], 1)
        self.assertEqual(self.chosen("own"), ["retry_policy.jitter", "run_timeout"])

    def test_a_reset_setting_follows_them_again(self) -> None:
        self.update(runTimeout="5s", retryPolicy={"maxAttempts": 7})
        self.assertEqual(self.update("runTimeout retryPolicy.maxAttempts")["runTimeout"], "1800s")
        self.restart("--retry.max-attempts", "3", "--run-timeout", "2h")
        self.assertEqual((self.settings()["runTimeout"], self.settings()["retryPolicy"]["maxAttempts"]), ("7200s", 3))

    def test_chosen_retry_fields_outlast_options_that_contradict_them(self) -> None:
        self.update(retryPolicy={"maxBackoff": "10s", "multiplier": 3})
        self.restart("--retry.initial-backoff", "1m", "--retry.backoff", "fixed")
        policy = self.settings()["retryPolicy"]
        self.assertEqual((policy["maxBackoff"], policy["multiplier"]), ("60s", 3))
        self.restart()
        self.assertEqual(self.settings()["retryPolicy"]["maxBackoff"], "10s")


class Updates(SettingsCase):
    def setUp(self) -> None:
        self.with_clock()

    def test_only_an_upsert_creates_the_queue(self) -> None:
        self.refused("not_found", self.call, "UpdateQueue", queue={"name": "q"})
        self.refused("invalid_argument", self.update, deadLetterQueue="missing")
        self.refused("not_found", self.settings)
        self.assertEqual(self.update(maxWaiting=5)["maxWaiting"], "5")
        self.assertEqual(self.update()["maxWaiting"], "5")

    def test_the_retry_policy_is_merged(self) -> None:
        self.update(retryPolicy={"maxAttempts": 1, "multiplier": 3, "maxBackoff": "10s"})
        for mask, given, expected in [
            ("", {}, {"multiplier": 3}),
            ("retryPolicy", {"initialBackoff": "20s"}, {"multiplier": 3, "maxBackoff": "20s"}),
            ("", {"maxBackoff": "5s"}, {"initialBackoff": "5s", "maxBackoff": "5s"}),
            ("retryPolicy.backoff", {"backoff": "BACKOFF_FIXED", "maxAttempts": 9}, {"backoff": "BACKOFF_FIXED"}),
            ("", {"multiplier": 4}, {"backoff": "BACKOFF_EXPONENTIAL", "multiplier": 4}),
            ("retryPolicy.maxBackoff", {}, {"initialBackoff": "5s", "maxBackoff": "3600s"}),
        ]:
            policy = self.update(mask, retryPolicy=given)["retryPolicy"]
            self.assertEqual(policy, policy | expected | {"maxAttempts": 1})
        self.assertEqual(self.update("retryPolicy")["retryPolicy"]["maxAttempts"], 20)
        self.assertEqual(self.chosen(), [])

    def test_concurrent_upserts_of_different_fields_all_hold(self) -> None:
        policy = {"maxAttempts": 3, "initialBackoff": "2s", "multiplier": 5, "maxBackoff": "60s", "jitter": 0.5}
        with ThreadPoolExecutor(len(policy)) as pool:
            list(pool.map(lambda field: self.update("retryPolicy", retryPolicy={field: policy[field]}), policy))
        self.assertEqual(self.settings()["retryPolicy"], policy | {"backoff": "BACKOFF_EXPONENTIAL"})

    def test_weights_are_merged(self) -> None:
        self.update(groupWeights={"a": 2, "b.c": 3})
        self.assertEqual(self.update("groupWeights", groupWeights={"d": 4})["groupWeights"], {"a": 2, "b.c": 3, "d": 4})
        changed = self.update("groupWeights.b.c groupWeights.a", groupWeights={"a": 5, "unnamed": 6})
        self.assertEqual(changed["groupWeights"], {"a": 5, "d": 4})
        many = {str(number): 2 for number in range(999)}
        self.assertIn("1001 weights", self.refused("invalid_argument", self.update, groupWeights=many))
        self.assertNotIn("groupWeights", self.update("groupWeights"))

    def test_events_are_merged(self) -> None:
        self.configure("e")
        self.assertIn("events.queue", self.refused("invalid_argument", self.update, events={"includeResult": True}))
        events = {"queue": "e", "states": ["TASK_STATE_DEAD"]}
        self.update(events=events)
        self.assertEqual(
            self.update("events", events={"includeResult": True})["events"], events | {"includeResult": True}
        )
        self.assertEqual(self.update("events.includeResult")["events"], events)
        self.update(events={"includeResult": True})
        self.assertTrue(self.update("events", events={"queue": "e"})["events"]["includeResult"])
        self.assertTrue(self.update(events=events)["events"]["includeResult"])
        self.assertEqual(self.update("events", events=events)["events"], events)
        self.assertEqual(len(self.update("events.states")["events"]["states"]), 3)
        self.assertNotIn("events", self.update("events.queue"))

    def test_the_path_of_all_settings_replaces_them(self) -> None:
        self.update(retryPolicy={"maxAttempts": 1}, groupWeights={"a": 2}, maxWaiting=5)
        settings = {"retryPolicy": {"jitter": 0}, "groupWeights": {"b": 3}}
        self.call("UpdateQueue", queue={"name": "q", "settings": settings}, updateMask="settings")
        self.assertEqual(self.chosen(), ["retry_policy.jitter", "group_weights"])
        self.assertEqual(self.settings()["groupWeights"], {"b": 3})


class CommandLine(SettingsCase, CliCase):
    def change(self, *options: str, code: int = 0) -> str:
        return "".join(self.cli("queue", "update", self.queue, *options, code=code))

    def test_settings_are_shown_and_reset(self) -> None:
        self.cli("queue", "create", self.queue, "--run-timeout=5s", "--max-attempts=2", "--group-weight=A.b=2")
        self.assertIn(
            "max-attempts, jitter, run-timeout, group-weight;", self.change("--jitter=0", "--group-weight=c=3")
        )
        self.change("--reset=run-timeout", "--reset=group-weight.A.b", "--reset=retry-policy", "--max-backoff=1m")
        self.assertEqual(self.chosen(self.queue), ["retry_policy.max_backoff", "group_weights"])
        self.assertEqual(self.settings(self.queue)["groupWeights"], {"c": 3})
        self.assertIn("none; all settings follow", self.change("--reset=max-backoff", "--reset=group-weight"))
        self.assertIn("run-timeout", self.change("--reset=colour", code=2))
        self.assertIn("both set and reset", self.change("--reset=run-timeout", "--run-timeout=1s", code=2))

    def test_headers_of_tasks_and_schedules_are_merged(self) -> None:
        spec = child(queue=self.queue, headers={"tenant": "acme", "X-Old": "1"})
        task = self.start(spec)
        self.schedule(self.queue, task=spec)
        for command in ("task", "update", task), ("schedule", "update", self.queue):
            self.cli(*command, "--header=plan=pro", "--clear=headers.X-Old")
            self.cli(*command, "--header=plan=pro", "--clear=headers", code=2)
        for changed in self.get(task)["spec"], self.call("GetSchedule", name=self.queue)["schedule"]["task"]:
            self.assertEqual(changed["headers"], {"tenant": "acme", "plan": "pro"})


if __name__ == "__main__":
    main()
