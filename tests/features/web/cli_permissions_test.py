#!/usr/bin/python3
"""Every CLI command works with only the permissions that docs/operations/access.md lists for it."""

import os
import pty
import re
import shlex
import subprocess
import tempfile
from collections.abc import Iterator
from pathlib import Path

from harness.broker import Broker, b64
from harness.cli import CliCase
from harness.paths import BIN
from harness.tiers import main
from harness.waiting import LIMIT

SECRET = "private-text"


def documented_principals() -> dict[str, str]:
    """Maps each command to a principal that is named after its permissions."""
    page = (Path(__file__).parents[3] / "docs/operations/access.md").read_text()
    principals = {}
    for row in page.split("| Permission | Commands | SQS actions |\n")[1].split("\n\n")[0].splitlines()[1:]:
        permissions, commands = (re.findall("`(.*?)`", cell) for cell in row.split("|")[1:3])
        name = ("global." if "all queues" in row else "") + (".".join(permissions) or "none")
        principals |= dict.fromkeys(commands, name)
    return principals


def rule(principal: str) -> dict[str, list[str]]:
    if principal == "none":
        return {"who": [principal], "queues": ["unrelated"], "rights": ["work"]}
    queues = "*" if principal.startswith("global.") else "mail*"
    return {"who": [principal], "queues": [queues], "rights": principal.removeprefix("global.").split(".")}


PRINCIPALS = documented_principals()
ROOT = "global.all"

# Run in order. A line is "[principal> ]command[ => expected output]"; the default principal is the documented one.
SCRIPT = """
version
completion bash
tls init certs
debug profile heap --address 127.0.0.1:{metrics_port} => heap.pb.gz
access whoami
access quotas
access token create ann --file other.yaml
access token list --file other.yaml => ann
access token revoke ann --file other.yaml
access check read read mail
status => mail
top => mail
stats
stats --queue mail --history
limits
enqueue mail t --delay 1h
enqueue mail t --delay 1h --stdin-lines
enqueue mail t --delay 1h --stdin-lines --all-or-none
explain {waiting}
task get {dead} => mailbox full
read-payloads> task get {dead} --payload => private-text
task list => {waiting}
task list --newest -o json => {waiting}
task list --search mailbox --skip-payloads => {dead}
task list --queue mail --error full => {dead}
task wait {done} => completed
task tail {done} => connecting
task payload {dead} => private-text
task checkpoint {dead} => private-text
task result {done} => private-text
submit> task wait {done} => completed
submit> task result {done} => private-text
submit> task result {done} --wait => private-text
task link {done}
task link {attached} --file note --input
task download {attached} note --input => private-text
submit> task download {attached} note --input => private-text
enqueue mail t --delay 1h --attach note=-
task stream {done}
task stream {done} --link
task rerun {done}
task update {waiting} --max-attempts 3
operate.enqueue> task update {waiting} --payload 1
operate.enqueue> task update {waiting} --content-type application/json => not validated
task retry {waiting}
task cancel {waiting}
task delete {waiting}
workflow run flow.yaml --dry-run => valid
workflow run flow.yaml
workflow signal {flow} go private-text
workflow list -o json => {flow}
workflow get {flow} -o json => approve
workflow cancel {flow}
workflow retry {dead_flow}
workflow move --queue mail --from v1 --to v2 --yes => 0 moved
dead list => {dead}
dead show {dead} => withheld
read-payloads> dead show {dead} => private-text
key list mail => {dead}
key release mail k
cache get mail-cache k => {cached}
cache invalidate mail-cache k => invalidated
source list => unrelated
source get ledger => unrelated
source ack shop => acknowledged
source seek shop --latest --no-wait --yes => pending
source reset shop --yes => reset
source delete shop --yes => deleted
dead redrive {dead}
dead redrive --queue mail --all
dead redrive --queue mail --all --error full
dead purge --queue mail --all --yes
dead purge --queue mail --all --error full --yes
read> bulk delete --queue mail --dry-run
bulk retry --queue mail
bulk rerun --queue mail --yes
bulk cancel --queue mail --yes
bulk delete --queue mail --yes
bulk list => {job}
bulk get {job}
bulk stop {job}
bulk wait {dry_run}
schedule create nightly mail t private-text --every 1d
schedule list => nightly
schedule get nightly => payload withheld
schedule get nightly -o json => withheld
schedule update nightly --every 2d
read-payloads> schedule get nightly => payload 12 B
schedule preview --every 1h
schedule pause nightly
schedule resume nightly
schedule run nightly
schedule delete nightly
throttle create smtp --queue mail --rate 5/s
throttle list => smtp
throttle get smtp
throttle update smtp --rate 2/s --window 10
throttle reset smtp
throttle delete smtp
enqueue mail-spool t --spool spool
spool status spool => 0 pending
spool flush spool => 0 pending
worker list => mailer
worker drain mailer
queue create mail-new
queue list => mail-new
bulk move --queue mail-new --to mail --yes
queue get mail
queue watch mail --timeout 500ms
queue update mail --max-attempts 3
queue pause mail
queue drain mail
queue resume mail
queue purge mail --yes
queue delete mail --force --yes
audit => PauseQueue
backup create
backup list
backup verify 1
backup delete 1 --yes
storage compact --wait
storage status
bench enqueue --queue mail-1 --tasks 10
bench drain --queue mail-2 --tasks 10
bench both --queue mail-3 --tasks 10
bench fill --queue mail-4 --tasks 10
bench idle --queue mail-5 --duration 100ms --workers 1
bench latency --queue mail-6 --duration 100ms --rate 50
bench workflow --queue mail-7 --workflows 2
cluster status
cluster begin
cluster lead
cluster forget c
cluster drain c
cluster undrain c
cluster copies 1
cluster rebuild
cluster salvage a --accept-loss
cluster check-partitions
cluster resume
"""


def steps() -> Iterator[tuple[str, str, str, str]]:
    """Yields the command's name, the principal, the command line and the expected output."""
    for line in SCRIPT.strip().splitlines():
        call, _, expected = line.partition(" => ")
        principal, _, arguments = call.rpartition("> ")
        (name,) = (name for name in PRINCIPALS if f"{arguments} ".startswith(f"{name} "))
        yield name, principal or PRINCIPALS[name], arguments, expected


class LeastPermission(CliCase):
    @classmethod
    def setUpClass(cls) -> None:
        backups = cls.enterClassContext(tempfile.TemporaryDirectory(prefix="penstock_web_"))
        rules = [rule(name) for name in {ROOT, *PRINCIPALS.values()}]
        cls.b = Broker("--backup.dir", backups, "--http.profiling", access=rules)
        cls.addClassCleanup(cls.b.close)

    def commands(self, *path: str) -> set[str]:
        section = self.cli(*path, "--help")[0].partition("\nCommands:\n")[2].partition("\n\n")[0]
        names = re.findall(r"^  (\S+)", section, re.MULTILINE)
        return {command for name in names for command in self.commands(*path, name)} or {" ".join(path)}

    def test_every_command_is_documented_and_covered(self) -> None:
        self.assertEqual(self.commands(), set(PRINCIPALS))
        self.assertEqual({name for name, principal, *_ in steps() if principal == PRINCIPALS[name]}, set(PRINCIPALS))

    def process(self, queue: str, outcome: dict[str, object]) -> None:
        """Finishes the queue's next task with a log line and a checkpoint."""
        with self.b.worker(queue, token=ROOT) as work:
            work.say({"credit": 1})
            task = next(frame["deliveries"][0] for frame in work if "deliveries" in frame)
            lease = {"taskId": task["taskId"], "fencingToken": task["fencingToken"]}
            work.say(
                {
                    "frameNumber": 1,
                    "logReports": [lease | {"lines": [{"text": "connecting"}]}],
                    "progressReports": [lease | {"checkpoint": b64(SECRET)}],
                }
            )
            work.say({"frameNumber": 2, "outcomes": [lease | outcome], "goodbye": True})
            list(work)

    def populate(self) -> dict[str, str]:
        (self.b.folder / "other.yaml").write_text("rules:\n  - {who: [ann], queues: [q], rights: [read]}\n")
        self.cli("queue", "create", "mail", "--keep-input", "yes", "--dead-key-policy", "block", token=ROOT)
        ids = {"done": self.b.enqueue("mail", "submit", payloadText=SECRET)}
        self.process("mail", {"completed": {"result": b64(SECRET)}})
        ids["dead"] = self.b.enqueue("mail", ROOT, payloadText=SECRET, key="k")
        self.process("mail", {"failed": {"reject": True, "error": {"message": "mailbox full"}}})
        ids["cached"] = self.b.enqueue("mail-cache", ROOT, cache={"key": "k", "ttl": "24h"})
        self.process("mail-cache", {"completed": {"result": b64(SECRET)}})
        for queue, name in (("unrelated", "ledger"), ("mail", "shop")):
            self.b.web("AdvanceCursor", {"queue": queue, "name": name}, ROOT)
        ids["waiting"] = self.b.enqueue("mail", ROOT, payloadText=SECRET, delay="3600s")
        attach = ("enqueue", "mail", "t", "--delay", "1h", "--attach", "note=-")
        ids["attached"] = self.cli(*attach, stdin=SECRET.encode(), token="submit")[0].strip()
        self.enterContext(self.b.worker("mail", token=ROOT, name="mailer"))
        self.cli("enqueue", "mail-slow", "t", "--delay", "1d", "--stdin-lines", stdin=b"x\n" * 60, token=ROOT)
        for name, option in (("job", "--rate=1/m"), ("dry_run", "--dry-run")):
            command = ("bulk", "cancel", "--queue", "mail-slow", option, "--yes", "--detach", "-o", "name")
            ids[name] = self.cli(*command, token=ROOT)[0].strip()
        steps = "{send: {type: t, payload: private-text}, approve: {signal: go, depends_on: send}}"
        (self.b.folder / "flow.yaml").write_text(f"name: flow\nqueue: mail-flow\nsteps: {steps}\n")
        ids["dead_flow"] = self.cli("workflow", "run", "flow.yaml", token=ROOT)[0].strip()
        self.process("mail-flow", {"failed": {"reject": True, "error": {"message": "mailbox full"}}})
        self.cli("task", "wait", ids["dead_flow"], token=ROOT, code=1)
        ids["flow"] = self.cli("workflow", "run", "flow.yaml", token=ROOT)[0].strip()
        self.enterContext(self.b.worker("mail-flow", token=ROOT))
        return ids

    def first_screen_of_top(self, token: str) -> str:
        ours, theirs = pty.openpty()
        self.addCleanup(os.close, ours)
        with subprocess.Popen(
            [BIN / "penstock", "top"], stdin=theirs, stdout=theirs, env=self.environment(token)
        ) as top:
            os.close(theirs)
            screen = b""
            while b"quit" not in screen:
                screen += os.read(ours, 4096)
            top.kill()
        return screen.decode(errors="replace")

    def test_every_command_works_and_shows_only_what_is_permitted(self) -> None:
        ids = self.populate() | {"metrics_port": str(self.b.http_port)}
        for name, principal, arguments, expected in steps():
            with self.subTest(arguments, principal=principal):
                if name == "source ack":  # An earlier gap would make `status` fail.
                    report = {"kind": "kafka", "relay": {"instance": "i", "state": "up"}, "gaps": ["lost"]}
                    self.b.web("ReportSource", {"queue": "mail", "name": "shop"} | report, ROOT)
                if name == "top":
                    output = self.first_screen_of_top(principal)
                else:
                    # A standalone broker authorizes a cluster command, then reports that it is not in a cluster.
                    code = 6 if name.startswith("cluster ") else 0
                    args = shlex.split(arguments.format(**ids))
                    output = "".join(self.cli(*args, code=code, stdin=b"x\n", token=principal))
                self.assertIn(expected.format(**ids), output)
                if expected != SECRET:
                    self.assertNotRegex(output, f"{SECRET}|{b64(SECRET)}")

    def test_a_producer_and_a_reader_follow_an_unfinished_task(self) -> None:
        def start(token: str, *args: str) -> subprocess.Popen[str]:
            pipes = {"stdout": subprocess.PIPE, "stderr": subprocess.PIPE}
            process = subprocess.Popen([BIN / "penstock", *args], env=self.environment(token), text=True, **pipes)
            self.enterContext(process)
            self.addCleanup(process.kill)
            return process

        producer = start("submit", "enqueue", "mail-live", "t", "--wait")
        task = producer.stderr.readline().split()[-1]
        reader = start("read", "task", "tail", task)
        self.assertIn("available", reader.stderr.readline())
        self.assertIn("read-payloads", self.cli("task", "result", task, "--wait", token="read", code=4)[1])
        self.cli("task", "wait", task, token="none", code=4)
        self.process("mail-live", {"completed": {"result": b64(SECRET)}})
        self.assertEqual(producer.communicate(timeout=LIMIT)[0], SECRET)
        self.assertRegex(reader.communicate(timeout=LIMIT)[0], r"^\S+  connecting\n$")
        self.assertEqual((producer.returncode, reader.returncode), (0, 0))


if __name__ == "__main__":
    main()
