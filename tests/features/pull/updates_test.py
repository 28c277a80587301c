#!/usr/bin/python3
"""Updates of fields that are replaced as a whole."""

from harness.tiers import main
from harness.waiting import until
from pull_case import PullCase

TRACE = {"traceparent": "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01"}


class HeaderUpdates(PullCase):
    def setUp(self) -> None:
        self.with_clock()
        self.task_id = self.add(headers={"tenant": "acme", "locale": "de"} | TRACE)

    def update_headers(self, mask: str, **headers: str) -> list[str]:
        """Returns the codes of the warnings."""
        response = self.call("UpdateTask", taskId=self.task_id, spec={"headers": headers}, updateMask=mask)
        return [warning["code"] for warning in response.get("warnings", [])]

    def test_a_replacement_keeps_the_trace_and_warns_of_dropped_headers(self) -> None:
        self.assertEqual(self.update_headers("headers", tenant="acme", locale="en"), [])
        self.assertEqual(self.update_headers("headers", locale="fr"), ["dropped-headers"])
        until(lambda: self.call("GetQueue", name="q")["queue"].get("warnings"))
        self.assertEqual(self.one()["spec"]["headers"], {"locale": "fr"} | TRACE)

    def test_a_mask_sets_and_removes_single_headers(self) -> None:
        self.assertEqual(self.update_headers("headers.locale,headers.plan", plan="pro", unlisted="x"), [])
        self.assertEqual(self.one()["spec"]["headers"], {"tenant": "acme", "plan": "pro"} | TRACE)

    def test_clearing_removes_all_without_a_warning(self) -> None:
        self.assertEqual(self.update_headers("headers"), [])
        self.assertFalse(self.one()["spec"].get("headers"))


class RetryPolicyUpdates(PullCase):
    def test_an_omitted_setting_raises_a_warning(self) -> None:
        self.with_clock()
        task = self.add(retryPolicy={"maxAttempts": 1})
        complete = self.call("UpdateTask", taskId=task, spec={"retryPolicy": {"maxAttempts": 1, "jitter": 0}})
        self.assertFalse(complete.get("warnings"))
        [warning] = self.call("UpdateTask", taskId=task, spec={"retryPolicy": {"jitter": 0}})["warnings"]
        self.assertEqual(warning["code"], "reset-retry-policy")
        self.assertIn("reset max_attempts to", warning["message"])


if __name__ == "__main__":
    main()
