"""Stands in for the network plug-in, cluster DNS and kube-proxy. It does not enforce NetworkPolicies."""

import ipaddress
import itertools
import random
import signal
import socket
import subprocess
import threading
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path

from control_plane import API_SERVICE, ControlPlane, start_server
from tools import eventually, run

GATEWAY = "10.244.0.1"
Address = tuple[str, int]


class Network:
    def __init__(self, stack: ExitStack, directory: Path, api: ControlPlane) -> None:
        self._api = api
        self._serials = itertools.count(1)
        self._backends: dict[Address, list[Address]] = {}
        self._listening: set[Address] = set()
        self._hosts = directory / "hosts"
        self._hosts.touch()
        run("ip", "link", "add", "name", "pods", "address", "02:00:00:00:00:01", "up", "type", "bridge")
        run("ip", "address", "add", f"{GATEWAY}/16", "dev", "pods")
        run("ip", "address", "add", "10.96.0.1/16", "dev", "lo")
        self._dns = start_server(
            *(stack, directory, "dnsmasq", "--no-daemon", "--conf-file=/dev/null", "--no-resolv", "--no-hosts"),
            *("--local=/#/", f"--addn-hosts={self._hosts}", f"--listen-address={GATEWAY}", "--bind-interfaces"),
        )
        eventually("dnsmasq handles SIGHUP", lambda: "started" in (directory / "dnsmasq.log").read_text())

    @contextmanager
    def sandbox(self) -> Iterator[tuple[str, str]]:
        """A network namespace and its address. Addresses are never reused, so an old one goes silent."""
        address = str(ipaddress.ip_address(GATEWAY) + next(self._serials))
        command = ["unshare", "--net", "sh", "-c", "echo; exec cat"]
        with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as holder:
            assert holder.stdout and holder.stdout.readline()
            link, netns = f"pod{holder.pid}", f"/proc/{holder.pid}/ns/net"
            peer = ("peer", "name", "eth0", "netns", str(holder.pid))
            run("ip", "link", "add", "name", link, "master", "pods", "up", "type", "veth", *peer)
            setup = f"link set lo up\nlink set eth0 up\naddress add {address}/16 dev eth0\n"
            run("nsenter", f"--net={netns}", "ip", "-batch", "-", stdin=f"{setup}route add default via {GATEWAY}\n")
            yield netns, address
            run("ip", "link", "delete", link)

    def sync(self) -> None:
        """Applies the EndpointSlices that the real controller has written."""
        slices = self._api.items("/apis/discovery.k8s.io/v1/endpointslices")
        records: list[str] = []
        backends: dict[Address, list[Address]] = {}
        for service in self._api.items("services"):
            metadata, address = service["metadata"], service["spec"]["clusterIP"]
            name = f"{metadata['name']}.{metadata['namespace']}.svc.cluster.local"
            ready = [
                (endpoint, {port["name"]: port["port"] for port in one["ports"]})
                for one in slices
                if one["metadata"]["ownerReferences"][0]["uid"] == metadata["uid"]
                for endpoint in one["endpoints"] or []
                if endpoint["conditions"]["ready"]
            ]
            if address == "None":
                records += [f"{endpoint['addresses'][0]} {endpoint['hostname']}.{name}\n" for endpoint, _ in ready]
                continue
            records.append(f"{address} {name}\n")
            for port in service["spec"]["ports"]:
                backends[address, port["port"]] = [(one["addresses"][0], ports[port["name"]]) for one, ports in ready]
        backends[API_SERVICE, 443] = [("127.0.0.1", 6443)]
        self._backends = backends
        for frontend in backends.keys() - self._listening:
            self._listening.add(frontend)
            threading.Thread(target=self._accept, args=[socket.create_server(frontend)], daemon=True).start()
        if (text := "".join(sorted(records))) != self._hosts.read_text():
            self._hosts.with_suffix(".new").write_text(text)
            self._hosts.with_suffix(".new").replace(self._hosts)
            self._dns.send_signal(signal.SIGHUP)

    def _accept(self, listener: socket.socket) -> None:
        while True:
            threading.Thread(target=self._proxy, args=[listener.accept()[0]], daemon=True).start()

    def _proxy(self, client: socket.socket) -> None:
        # The client sees a missing or unreachable backend as a closed connection.
        with client, suppress(OSError):
            if backends := self._backends.get(client.getsockname()):
                with socket.create_connection(random.choice(backends)) as server:
                    responses = threading.Thread(target=_copy, args=[server, client], daemon=True)
                    responses.start()
                    _copy(client, server)
                    responses.join()


def _copy(source: socket.socket, target: socket.socket) -> None:
    with suppress(OSError):
        while data := source.recv(65536):
            target.sendall(data)
    with suppress(OSError):
        target.shutdown(socket.SHUT_RDWR)
