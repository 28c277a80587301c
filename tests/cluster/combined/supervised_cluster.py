"""Three machines without TLS, whose brokers are restarted as by a service manager."""

import os
import shutil
import signal
import subprocess
import time
from datetime import UTC, datetime

from combined.api import Api
from harness.broker import Refused
from harness.launcher import READY
from harness.waiting import until
from local_cluster import LocalCluster
from machines import Machines, run

OPTIONS = [
    *("--insecure-allow-plaintext", "--disk.ballast", "0", "--disk.watermark", "1MiB", "--cluster.keep-log", "256KiB"),
    *("--sessions.grace", "1s", "--sessions.reclaim-window", "2s", "--shutdown-grace", "1s"),
]


class SupervisedCluster(Machines):
    def __init__(self, folder, settings):
        super().__init__(folder, OPTIONS)
        self.setup["programs"] = str(settings.programs)
        self.settings = settings
        self.running = set()  # The processes that should be running.
        self.corrupted = set()  # The brokers whose stores have not been verified since an injection.
        self.failures = []
        self.restore_at = None
        self.api = Api(self, self.brokers)

    def command(self, name):
        return [*self.on(name), *LocalCluster.command(self, name)]

    def client_options(self):
        return ["--timeout", "3s"]

    def note(self, text):
        with open(self.folder / "steps.log", "a") as log:
            print(f"{datetime.now(UTC):%T.%f} {text}", file=log)

    def fail(self, text):
        self.note(f"FAILED: {text}")
        print(f"     FAILED: {text}", flush=True)
        self.failures.append(text)

    def others(self, *names):
        return [name for name in self.brokers if name not in names]

    # --- processes ---

    def launch(self, name, command=()):
        if name not in self.running:
            self.note(f"start {name}")
        self.running.add(name)
        super().launch(name, command)

    def end(self, *names, how=signal.SIGKILL):
        self.note(f"{how.name} {' '.join(names) or 'all'}")
        self.running -= set(names or self.running)
        super().end(*names, how=how)

    def lose_disk(self, *names):
        super().lose_disk(*names)
        self.note(f"empty disk: {' '.join(names)}")
        self.corrupted -= set(names)

    def current_log(self, name):
        return self.log(name).rsplit("--- start\n", 1)[-1]

    def await_start(self, name):
        self.until(f"{name} listens", lambda: name in self.members or READY.search(self.current_log(name)))

    def restore(self):
        """Ends all disconnects and pauses, and launches every process."""
        self.restore_at = None
        self.heal()
        for name in (*self.members, *self.brokers):
            self.launch(name)

    def supervise(self):
        for name in sorted(self.running):
            if self.pid(name) is not None:
                continue
            self.fail(f"{name} exited: {self.current_log(name)[-400:].strip()}")
            if name in self.corrupted:
                self.lose_disk(name)
            else:
                super().await_start(name)  # Raises an error with the log.
            self.launch(name)
        if self.restore_at is not None and time.monotonic() > self.restore_at:
            self.note("the concurrent fault ends")
            self.restore()

    def until(self, what, probe):
        def supervised():
            self.supervise()
            return probe()

        return until(what, supervised, seconds=self.settings.patience)

    # --- state ---

    def healthy_leader(self):
        """The leader, if all brokers are in sync, none is known to be corrupt, and commits need two replicas."""
        for name in self.brokers:
            try:
                view = self.api.call_at(name, "GetCluster", {"own_view": True})["cluster"]
            except Refused:
                return None
            in_sync = [
                broker
                for broker in view.get("brokers", [])
                if broker.get("role") in ("ROLE_LEADS", "ROLE_FOLLOWS")
                and broker.get("behind", "0s").startswith("0")
                and not broker.get("corrupt")
            ]
            if "lead_time" in view and len(in_sync) == len(self.brokers) and view["copies"] == 2:
                return view["leader"]
        return None

    def await_healthy(self):
        return self.until("all brokers are intact and in sync", self.healthy_leader)

    def verify(self, name):
        """Checks the store of a stopped broker. Empty if it is intact; otherwise the report goes to steps.log."""
        command = [self.settings.programs / "penstock-broker", "--data-dir", self.data(name), "--verify"]
        ran = subprocess.run(command, capture_output=True, text=True)
        if ran.returncode == 0:
            return ""
        self.note(f"--verify on {name}: {ran.stdout}{ran.stderr}")
        return f"exit code {ran.returncode}"

    # --- operations ---

    def operate(self, *arguments, at=""):
        ran = self.penstock("cluster", *arguments, at=at)
        self.note(f"cluster {' '.join(arguments)} at {at or 'all'}: {ran.returncode} {ran.stdout}{ran.stderr}".strip())
        return ran.returncode == 0

    def hand_over(self, name):
        self.operate("lead", at=name)

    def back_up_etcd(self):
        self.note("back up etcd")
        self.end(*self.members)
        for name in self.members:
            subprocess.run(["cp", "-a", "--sparse=always", self.data(name), f"{self.data(name)}.backup"], check=True)
        self.start(*self.members)

    def reset_etcd(self, from_backup):
        self.lose_disk(*self.members)
        if from_backup:
            self.note("restore etcd")
            for name in self.members:
                shutil.move(f"{self.data(name)}.backup", self.data(name))
        self.start(*self.members)

    def dismantle(self):
        """Frees the names and addresses for the next cluster."""
        self.end()
        for name, holder in self.holders.items():
            run("ip", "link", "delete", "dev", f"to-{name}")
            os.kill(holder, signal.SIGKILL)
        run("ip", "link", "delete", "dev", "bridge")
