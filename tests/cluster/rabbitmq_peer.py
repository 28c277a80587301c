#!/usr/bin/env python3
"""The loads of rates.py, for a quorum queue on three nodes of RabbitMQ.

It needs Go, and Debian's rabbitmq-server. All settings are the defaults, but for pause_minority, which RabbitMQ's
manual advises for three nodes.
"""

import argparse
import subprocess
import tempfile
from pathlib import Path

from cluster_paths import ROOT

from local_cluster import until
from machines import Machines, enter_own_network

PROGRAMS = "/usr/lib/rabbitmq/bin"
LOAD = ROOT / "build/rabbitmq_load"


class Nodes(Machines):
    def __init__(self, folder):
        super().__init__(folder, members=0)
        peers = [f"cluster_formation.classic_config.nodes.{i + 1} = {self.node(n)}" for i, n in enumerate(self.brokers)]
        settings = ["loopback_users = none", "cluster_partition_handling = pause_minority", "log.console = true"]
        settings += ["cluster_formation.peer_discovery_backend = classic_config", *peers]
        (folder / "rabbitmq.conf").write_text("\n".join(settings) + "\n")
        (folder / ".erlang.cookie").write_text("PENSTOCK")
        (folder / ".erlang.cookie").chmod(0o400)

    def node(self, name):
        return f"rabbit@{self.host(name)}"

    def address(self, name, offset=0):
        return f"{self.host(name)}:5672"

    def program(self, name, program, *arguments):
        settings = {
            "HOME": self.folder,
            "RUNNING_UNDER_SYSTEMD": "true",  # its script then becomes the server
            "RABBITMQ_NODENAME": self.node(name),
            "RABBITMQ_USE_LONGNAME": "true",
            "RABBITMQ_CONFIG_FILE": self.folder / "rabbitmq.conf",
            "RABBITMQ_ENABLED_PLUGINS_FILE": self.folder / "plugins",
            "RABBITMQ_MNESIA_BASE": self.data(name),
            "RABBITMQ_LOG_BASE": self.data(name),
        }
        return [*self.on(name), "env", *(f"{k}={v}" for k, v in settings.items()), f"{PROGRAMS}/{program}", *arguments]

    def command(self, name):
        return self.program(name, "rabbitmq-server")

    def await_start(self, name):
        until(f"{name} runs", lambda: "startup complete" in self.log(name).rsplit("--- start\n", 1)[-1], 300)


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--rounds", type=int, default=3)
    asked = parser.parse_args()
    subprocess.run(["go", "build", "-C", ROOT / "tests/cluster/rabbitmq", "-o", LOAD, "."], check=True)
    enter_own_network()
    with tempfile.TemporaryDirectory(prefix="penstock_rabbitmq_") as folder:
        nodes = Nodes(Path(folder))
        for name in nodes.brokers:
            nodes.start(name)
        for load in ("enqueue", "both") * asked.rounds:
            rate = float(subprocess.check_output([LOAD, nodes.address("a"), load, "100000"]))
            print(f"{load}: {rate:,.0f}/s", flush=True)
        nodes.end()


if __name__ == "__main__":
    main()
