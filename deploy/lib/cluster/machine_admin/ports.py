"""Checks which certificates the machines' ports present and accept."""

import socket
import ssl
from pathlib import Path

from local_cluster import ClusterError

from .certificates import expires_within, issue
from .directory import CURRENT, LEAVES, NEXT, RETIRED, MachineDirectory, ca_stem

API, LINK, ETCD_CLIENTS, ETCD_PEERS = 7420, 7422, 2379, 2380
PORT_ROLES = {API: "clients", LINK: "cluster", ETCD_CLIENTS: "cluster", ETCD_PEERS: "cluster"}


def is_open(address: str, port: int) -> bool:
    with socket.socket() as connection:
        connection.settimeout(3)
        return connection.connect_ex((address, port)) == 0


class Ports:
    def __init__(self, directory: MachineDirectory, scratch: Path) -> None:
        self._directory = directory
        self._scratch = scratch

    def identity(self, role: str, stage: str = CURRENT) -> Path:
        """A temporary certificate and key in one file. With authentication on, etcd maps it to the user root."""
        file = self._scratch / f"{role}{stage}.pem"
        if not file.exists():
            file.write_text("".join(issue(self._directory.pair(ca_stem(role, stage)), "root", days=7)))
        return file

    def check(self, name: str) -> None:
        """Raises ClusterError unless every port uses the certificates and CAs of the machine's directory."""
        for port, role in PORT_ROLES.items():
            try:
                problem = self._problem(name, port, role)
            except OSError as error:
                problem = f"does not respond ({error})"
            if problem:
                raise ClusterError(f"port {port} of {name} {problem}")

    def _problem(self, name: str, port: int, role: str) -> str | None:
        directory = self._directory
        expected = directory.read(f"{name}/{LEAVES[role]}.pem")
        presented = self._handshake(name, port, self.identity(role))
        if presented is None:
            return "rejects the current CA; its own copy is missing or expired"
        if presented != ssl.PEM_cert_to_DER_cert(expected):
            return "still presents an old certificate"
        if expires_within(expected, 0):
            return "presents an expired certificate"
        if directory.has_ca(role, NEXT) and not self._handshake(name, port, self.identity(role, NEXT)):
            return "does not trust the new CA yet"
        if directory.has_ca(role, RETIRED) and self._handshake(name, port, self.identity(role, RETIRED)):
            # Without tls.client_ca, the API admits every client.
            return None if self._handshake(name, port, None) else "still trusts the old CA"
        return None

    def _handshake(self, name: str, port: int, identity: Path | None) -> bytes | None:
        """Returns the server's certificate, or None if the server rejects the client. Sends no data."""
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        context.check_hostname = False
        context.verify_mode = ssl.CERT_NONE
        # In TLS 1.3, the client's handshake completes before the server has checked the client's certificate.
        context.maximum_version = ssl.TLSVersion.TLSv1_2
        context.set_alpn_protocols(["h2", "http/1.1"])
        if identity:
            context.load_cert_chain(identity)
        with socket.create_connection((self._directory.address(name), port), timeout=10) as connection:
            try:
                with context.wrap_socket(connection) as secured:
                    return secured.getpeercert(binary_form=True)
            except (ssl.SSLError, ConnectionError):
                return None
