"""Test hosts on which the real install script runs: namespaces with their own network, /etc and /var/lib.

host_programs/ stands in for ssh and systemd. Requires root, and machines.enter_own_network.
"""

import itertools
import os
import shutil
import subprocess
from pathlib import Path

from harness.paths import BIN
from machines import run

PROGRAMS = Path(__file__).resolve().with_name("host_programs")
SERVICES = ("penstock-broker", "etcd")
USERS = {"root": 0, "etcd": 901, "penstock": 902}
# As PATIENT and SMALL in cluster_case.py. The short log makes a new broker copy the store.
BROKER_SETTINGS = ("CLUSTER__FAILOVER_AFTER=30s", "CLUSTER__KEEP_LOG=256KiB", "DISK__BALLAST=0", "DISK__WATERMARK=1MiB")
BOOT = """mount --bind "$1" lib/bin/penstock-broker; mount --bind "$2" lib/bin/etcd
mount --rbind lib /var/lib; mount --bind etc /etc; echo booted; exec sleep infinity"""


class Hosts:
    """Hosts are identified by their address in 10.0.0.0/24. This process is the admin host."""

    serials = itertools.count()

    def __init__(self, folder):
        self.folder = folder
        self.holders = {}
        self.environment = {"TEST_HOSTS": str(folder), "PATH": f"{PROGRAMS}:{BIN}:{os.environ['PATH']}"}
        run("ip", "link", "add", "name", "bridge", "address", "02:00:00:00:01:00", "up", "type", "bridge")
        run("ip", "address", "add", "10.0.0.100/24", "dev", "bridge")

    def close(self):
        for address in list(self.holders):
            self.destroy(address)
        run("ip", "link", "delete", "dev", "bridge")

    def create(self, address):
        """A host with only the packages installed. It replaces the host that has the address."""
        if address in self.holders:
            self.destroy(address)
        root = self.folder / address
        self.install_packages(root)
        programs = [BIN / "penstock-broker", shutil.which(os.environ.get("PENSTOCK_ETCD", "etcd"))]
        command = ["unshare", "--net", "--mount", "sh", "-ec", BOOT, "sh", *programs]
        holder = subprocess.Popen(command, cwd=root, stdout=subprocess.PIPE)
        with holder.stdout:
            assert holder.stdout.readline() == b"booted\n"
        self.holders[address] = holder
        (root / "holder").write_text(str(holder.pid))
        link = f"to-{holder.pid}"
        run("ip", "link", "add", "name", link, "type", "veth", "peer", "name", "wire", "netns", str(holder.pid))
        run("ip", "link", "set", link, "master", "bridge", "up")
        # A fixed MAC address keeps the other hosts' ARP caches valid after a replacement.
        self.run(address, "ip", "link", "set", "wire", "address", f"02:00:00:00:00:{address.split('.')[3]:0>2}", "up")
        self.run(address, "ip", "link", "set", "lo", "up")
        self.run(address, "ip", "address", "add", f"{address}/24", "dev", "wire")

    @staticmethod
    def install_packages(root):
        drop_ins = "etc/systemd/system/penstock-broker.service.d"
        for directory in (drop_ins, "etc/penstock", "etc/default", "lib/bin", "lib/services"):
            (root / directory).mkdir(parents=True)
        (root / drop_ins / "test.conf").write_text("".join(f"Environment=PENSTOCK_{one}\n" for one in BROKER_SETTINGS))
        (root / "etc/passwd").write_text("".join(f"{user}:x:{uid}:{uid}::/:\n" for user, uid in USERS.items()))
        (root / "etc/group").write_text("".join(f"{user}:x:{uid}:\n" for user, uid in USERS.items()))
        for user in ("etcd", "penstock"):
            (root / "lib" / user).mkdir(0o700)
            os.chown(root / "lib" / user, USERS[user], USERS[user])
        for service in SERVICES:
            (root / "lib/bin" / service).touch()
        shutil.copy(PROGRAMS / "systemctl", root / "lib/bin")
        for tool in filter(None, map(shutil.which, ("etcdctl", "etcdutl"))):
            (root / "lib/bin" / Path(tool).name).symlink_to(tool)

    def destroy(self, address):
        self.kill(address)
        holder = self.holders.pop(address)
        run("ip", "link", "delete", f"to-{holder.pid}")
        holder.kill()
        holder.wait()
        (self.folder / address).rename(self.folder / f"{address}.destroyed-{next(self.serials)}")

    def run(self, address, *command, check=True):
        result = subprocess.run(
            [PROGRAMS / "ssh", f"root@{address}", *command],
            env=self.environment,
            input="",
            capture_output=True,
            errors="replace",
        )
        assert not check or result.returncode == 0, f"{command} on {address}: {result.stderr}"
        return result

    def kill(self, address, *services):
        self.run(address, "systemctl", "kill", *(services or SERVICES))

    def start(self, address):
        self.run(address, "systemctl", "start", *SERVICES)

    def log(self, address, service):
        return (self.folder / address / f"lib/services/{service}.log").read_text()

    def pids(self):
        return {file: file.read_text() for file in self.folder.glob("*/lib/services/*.pid")}
