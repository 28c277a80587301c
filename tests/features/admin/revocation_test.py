#!/usr/bin/python3
"""Routes between queues that outlive a permission."""

from admin_case import AdminCase, rule
from harness.messages import graph, step
from harness.tiers import main
from harness.waiting import until

CODE = "revoked-permission"


class Revocation(AdminCase):
    token = "root"

    def revoke(self, *options: str, restart: bool) -> None:
        """Ann loses the target of the routes of q. Bob leaves altogether, so his route raises no warning."""
        root = rule("root", "*")
        self.on_disk(*options, access=[root, rule("ann", "q", "target"), rule("bob", "bob", "target")])
        self.configure("target")
        for queue in ("bob", "q"):
            self.configure(queue, deadLetterQueue="target", events={"queue": "target"})
        for name, queue in (("inside", "q"), ("outside", "target")):
            self.schedule(name, task={"queue": "q", **graph(step("c", task={"queue": queue}))})
        if restart:
            self.b.stop()
        self.b.write_access([root, rule("ann", "q")])
        if restart:
            self.b.start()
        until(lambda: "schedule outside" in self.warned(CODE))
        self.assertEqual(self.warned(CODE), ["setting dead_letter_queue", "setting events", "schedule outside"])
        self.assertEqual(self.warned(CODE, "bob"), [])

    def test_a_reload(self) -> None:
        self.revoke(restart=False)

    def test_a_restart_without_an_audit_log(self) -> None:
        self.revoke("--audit.retention", "0s", restart=True)


if __name__ == "__main__":
    main()
