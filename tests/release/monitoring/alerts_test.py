"""The alert rules pass promtool, and each has a test and a troubleshooting entry."""

import re
import subprocess
import unittest

from files import MONITORING, ROOT, alert_rules


class Alerts(unittest.TestCase):
    def test_promtool(self) -> None:
        for arguments in ("check config --lint-fatal prometheus.yaml", "test rules alerts_test.yaml"):
            subprocess.run(["promtool", *arguments.split()], cwd=MONITORING / "prometheus", check=True)

    def test_every_alert_fires_in_a_test(self) -> None:
        tested = re.findall(r'alertname="(\w+)"', (MONITORING / "prometheus/alerts_test.yaml").read_text())
        self.assertEqual(set(tested), {rule["alert"] for rule in alert_rules()})

    def test_every_alert_links_to_a_troubleshooting_entry(self) -> None:
        page = "docs/operations/troubleshooting.md"
        headings = re.findall(r"^### (.+)", (ROOT / page).read_text(), re.M)
        links = [page + "#" + re.sub(r"[^\w -]", "", heading.lower()).replace(" ", "-") for heading in headings]
        for rule in alert_rules():
            self.assertIn(rule["annotations"]["runbook_url"], links)

    def test_the_manual_lists_every_alert(self) -> None:
        page = (ROOT / "docs/operations/monitoring.md").read_text()
        rows = re.findall(r"^\| \[(Penstock\w+)\]\((\S+)\) \|.*\| (\w+) \| (\w+) \|$", page, re.M)
        self.assertEqual(
            [(name, f"docs/operations/{link}", duration, severity) for name, link, duration, severity in rows],
            [
                (rule["alert"], rule["annotations"]["runbook_url"], rule.get("for", "0m"), rule["labels"]["severity"])
                for rule in alert_rules()
            ],
        )


if __name__ == "__main__":
    unittest.main()
