"""Runs the model that docker-compose reads from deploy/compose, on a private network and without a Docker engine.

The broker and the workers run from our image under runc. Prometheus is the system's. Grafana does not run.
"""

import json
import os
import re
import shlex
import shutil
import socket
import subprocess
import sys
import tempfile
import unittest
from pathlib import Path
from typing import Any

import yaml

from containers import Container, image_bundle, run
from dashboard import queries
from files import ROOT, alert_rules
from harness.waiting import until
from prometheus_api import Prometheus, get

# The test itself, its DNS server and Prometheus share the first address.
ADDRESSES = {"prometheus": ["192.0.2.1"], "broker": ["192.0.2.2"], "worker": ["192.0.2.3", "192.0.2.4"]}
[BRIDGE] = ADDRESSES["prometheus"]


def bind_mounts(service: dict[str, Any]) -> dict[str, Path]:
    return {mount["target"]: Path(mount["source"]) for mount in service.get("volumes", []) if mount["type"] == "bind"}


def resolves(name: str) -> bool:
    try:
        return bool(socket.gethostbyname(name))
    except socket.gaierror:
        return False


class Compose(unittest.TestCase):
    def setUp(self) -> None:
        self.directory = Path(
            self.enterContext(tempfile.TemporaryDirectory(prefix="penstock_compose_", dir="/var/tmp"))
        )
        model = run("docker-compose", "--file", ROOT / "deploy/compose/compose.yaml", "config", "--format=json")
        self.services = json.loads(model)["services"]

    def start_process(self, *command: str) -> None:
        process = self.enterContext(subprocess.Popen(command))
        self.addCleanup(process.kill)

    def create_network(self) -> None:
        os.makedirs("/run/netns", exist_ok=True)
        run("mount", "-t", "tmpfs", "tmpfs", "/run/netns")
        commands = ["link set lo up", "link add br0 up type bridge", f"address add {BRIDGE}/24 dev br0"]
        for address in ADDRESSES["broker"] + ADDRESSES["worker"]:
            commands += [
                f"netns add {address}",
                f"link add v{address} up master br0 type veth peer name eth0 netns {address}",
                f"-n {address} address add {address}/24 dev eth0",
                f"-n {address} link set eth0 up",
                f"-n {address} link set lo up",
            ]
        for command in commands:
            run("ip", *command.split())
        (self.directory / "resolv.conf").write_text(f"nameserver {BRIDGE}\n")
        run("mount", "--bind", self.directory / "resolv.conf", "/etc/resolv.conf")
        records = [f"--host-record={name},{address}" for name in ADDRESSES for address in ADDRESSES[name]]
        options = ["--no-daemon", "--conf-file=/dev/null", "--no-resolv", "--no-hosts", "--local=/#/"]
        self.start_process("dnsmasq", *options, *records)
        until("the DNS server responds", lambda: resolves("broker"))

    def start_container(self, name: str, address: str) -> Container:
        service = self.services[name]
        mounts = {"/etc/resolv.conf": self.directory / "resolv.conf", **bind_mounts(service)}
        for mount in service.get("volumes", []):
            volume = mounts.setdefault(mount["target"], self.directory / mount["source"])
            if not volume.exists():  # Docker initializes a volume from the image, including its owner.
                run("cp", "-a", f"{image_bundle()}/rootfs{mount['target']}", volume)
        environment, netns = service.get("environment"), f"/run/netns/{address}"
        return self.enterContext(
            Container(image_bundle(), service["command"], env=environment, mounts=mounts, netns=netns)
        )

    def start_broker(self) -> Container:
        broker = self.start_container("broker", *ADDRESSES["broker"])
        broker.wait_until(lambda: self.passes_broker_check(broker))
        return broker

    def start_prometheus(self) -> None:
        """Moves the paths of the container into the test's directory."""
        service = self.services["prometheus"]
        for target, source in bind_mounts(service).items():
            path = Path(f"{self.directory}{target}")
            path.parent.mkdir(parents=True, exist_ok=True)
            shutil.copy(source, path)
        check = self.health_check("prometheus")
        self.assertNotEqual(subprocess.run(check).returncode, 0)
        self.start_process("prometheus", *(word.replace("=/", f"={self.directory}/") for word in service["command"]))
        until("Prometheus is healthy", lambda: subprocess.run(check).returncode == 0)

    def health_check(self, name: str) -> list[str]:
        kind, *command = self.services[name]["healthcheck"]["test"]
        self.assertEqual(kind, "CMD")
        return list(command)

    def passes_broker_check(self, container: Container) -> bool:
        try:
            container.run(*self.health_check("broker"))
        except AssertionError as error:
            print(error)
            return False
        return True

    def provisioned(self, kind: str) -> Any:
        path = bind_mounts(self.services["grafana"])[f"/etc/grafana/provisioning/{kind}/penstock.yaml"]
        return yaml.safe_load(path.read_text())

    def test_ports_are_published_on_loopback_only(self) -> None:
        hosts = {port.get("host_ip") for service in self.services.values() for port in service.get("ports", [])}
        self.assertEqual(hosts, {"127.0.0.1"})

    def test_our_image_is_never_pulled(self) -> None:
        [version] = re.findall(r"project\(Penstock VERSION (\S+)", (ROOT / "CMakeLists.txt").read_text())
        for name in ("broker", "worker"):
            self.assertEqual(self.services[name]["image"], f"localhost/penstock:{version}")
            self.assertEqual(self.services[name]["pull_policy"], "never")
        build = self.services["broker"]["build"]
        self.assertTrue(Path(build["context"], build["dockerfile"]).is_file())

    def test_the_dashboard_is_mounted_where_grafana_looks_for_it(self) -> None:
        grafana = self.services["grafana"]
        home = grafana["environment"]["GF_DASHBOARDS_DEFAULT_HOME_DASHBOARD_PATH"]
        [provider] = self.provisioned("dashboards")["providers"]
        self.assertEqual(provider["options"]["path"], os.path.dirname(home))
        self.assertEqual(json.loads(bind_mounts(grafana)[home].read_text())["uid"], "penstock")

    def test_a_task_completes_and_is_monitored(self) -> None:
        self.create_network()
        broker = self.start_broker()
        broker.run("penstock", "enqueue", "reports", "unhandled", "x")
        self.assertEqual(broker.stop(), 0)
        broker = self.start_broker()
        for port in self.services["broker"]["ports"]:
            socket.create_connection(("broker", port["target"])).close()
        self.assertIn("Penstock", get("http://broker:7423/"))

        workers = [self.start_container("worker", address) for address in ADDRESSES["worker"]]
        self.assertFalse(self.passes_broker_check(workers[0]), "no broker runs in this container")
        page = (ROOT / "docs/operations/docker.md").read_text().replace("\\\n", "")
        enqueue, wait, download = re.findall(r"docker compose exec -T broker (.+?)(?:\)| > \S+)?$", page, re.M)
        task = broker.run(*shlex.split(enqueue)).strip()
        broker.run(*shlex.split(wait.replace("$task", task)))
        self.assertIn("</html>", broker.run(*shlex.split(download.replace("$task", task))))
        self.assertNotIn("task files will use memory", workers[0].log())

        self.start_prometheus()
        [source] = self.provisioned("datasources")["datasources"]
        prometheus = Prometheus(source["url"])
        prometheus.await_values("sum(up)", 3)
        prometheus.await_values('sum(penstock_worker_attempts_total{outcome="completed"})', 1)
        prometheus.await_values(queries(prometheus)["Available tasks"][0], 1)
        self.assertEqual(len(prometheus.rules()), len(alert_rules()))
        self.assertEqual([container.stop() for container in (*workers, broker)], [0, 0, 0])


if __name__ == "__main__":
    if sys.argv[1:2] != ["--inside"]:
        programs = run(ROOT / "tests/support/conda_env", "compose", "docker-compose").strip()
        os.environ["PATH"] = f"{programs}:{os.environ['PATH']}"
        os.execvp("unshare", ["unshare", "--net", "--mount", sys.executable, "-B", __file__, "--inside", *sys.argv[1:]])
    unittest.main(argv=[sys.argv[0], *sys.argv[2:]])
