"""Creates and inspects X.509 certificates with openssl."""

import ipaddress
import re
import secrets
import ssl
import tempfile
from collections.abc import Iterable
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import NamedTuple

from .programs import output

LEAF_DAYS = 1825
CA_DAYS = 7300
# Certificates are backdated, so that a machine with a slow clock accepts them at once.
BACKDATE = timedelta(hours=1)
NEW_KEY = ("-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:prime256v1", "-nodes", "-keyout", "key")
CA_EXTENSIONS = "basicConstraints = critical,CA:TRUE\nkeyUsage = critical,keyCertSign,cRLSign\n"
LEAF_EXTENSIONS = "basicConstraints = CA:FALSE\nextendedKeyUsage = serverAuth,clientAuth\n"
CONFIG = """[ca]
default_ca = issuer
[issuer]
database = index
new_certs_dir = .
rand_serial = yes
default_md = sha256
policy = policy
x509_extensions = extensions
[policy]
commonName = supplied
[req]
distinguished_name = policy
[extensions]
subjectKeyIdentifier = hash
authorityKeyIdentifier = keyid
"""


class KeyPair(NamedTuple):
    """A certificate and its private key, in PEM."""

    certificate: str
    key: str


def is_address(text: str) -> bool:
    try:
        ipaddress.IPv4Address(text)
    except ValueError:
        return False
    return True


def new_ca(role: str) -> KeyPair:
    # During a rotation, the old and the new CA must differ in their subject.
    return _sign(f"Penstock {role} {secrets.token_hex(4)}", CA_DAYS, CA_EXTENSIONS)


def extend_ca(ca: KeyPair) -> KeyPair:
    """Keeps the key and subject, so the old and the new CA certificate validate the same certificates."""
    name = _inspect(ca.certificate, "-subject", "-nameopt", "RFC2253").removeprefix("subject=CN=")
    return _sign(name, CA_DAYS, CA_EXTENSIONS, key=ca.key)


def issue(ca: KeyPair, name: str, hosts: Iterable[str] = (), days: int = LEAF_DAYS) -> KeyPair:
    names = ",".join(f"IP:{host}" if is_address(host) else f"DNS:{host}" for host in dict.fromkeys(hosts))
    return _sign(name, days, LEAF_EXTENSIONS + (f"subjectAltName = {names}\n" if names else ""), issuer=ca)


def hosts_of(certificate: str) -> list[str]:
    return re.findall(r"(?:DNS|IP Address):([^,\s]+)", _inspect(certificate, "-ext", "subjectAltName"))


def expiry(certificate: str) -> datetime:
    seconds = ssl.cert_time_to_seconds(_inspect(certificate, "-enddate").removeprefix("notAfter="))
    return datetime.fromtimestamp(seconds, UTC)


def expires_within(certificate: str, days: int) -> bool:
    return expiry(certificate) <= datetime.now(UTC) + timedelta(days)


def _inspect(certificate: str, *options: str) -> str:
    return output("openssl", "x509", "-noout", *options, stdin=certificate).strip()


def _sign(name: str, days: int, extensions: str, issuer: KeyPair | None = None, key: str = "") -> KeyPair:
    files = {"config": CONFIG + extensions, "index": "", "key": key}
    if issuer:
        files |= {"ca.pem": issuer.certificate, "ca.key": issuer.key}
    now = datetime.now(UTC)
    with tempfile.TemporaryDirectory() as temporary:
        work = Path(temporary)
        for file, text in files.items():
            (work / file).write_text(text)
        request = ("-config", "config", "-subj", f"/CN={name}", "-out", "request")
        output("openssl", "req", "-new", *request, *(("-key", "key") if key else NEW_KEY), cwd=work)
        certificate = output(
            *("openssl", "ca", "-batch", "-notext", "-config", "config", "-in", "request"),
            *(("-cert", "ca.pem", "-keyfile", "ca.key") if issuer else ("-selfsign", "-keyfile", "key")),
            *("-startdate", f"{now - BACKDATE:%Y%m%d%H%M%SZ}", "-enddate", f"{now + timedelta(days):%Y%m%d%H%M%SZ}"),
            cwd=work,
        )
        return KeyPair(certificate, (work / "key").read_text())
