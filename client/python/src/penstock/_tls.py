"""TLS settings, from code or from the environment."""

from __future__ import annotations

import logging
import os
import ssl
from collections.abc import Iterable
from dataclasses import dataclass
from pathlib import Path
from typing import Any, Literal, NoReturn

import grpc

from penstock._names import suggest_names
from penstock._rpc.route import is_loopback
from penstock._rpc.token import FilePath, Token
from penstock.errors import InvalidArgument

_log = logging.getLogger("penstock")
_VARIABLES = {
    "ca_file": "PENSTOCK_TLS_CA",
    "cert_file": "PENSTOCK_TLS_CERT",
    "key_file": "PENSTOCK_TLS_KEY",
    "server_name": "PENSTOCK_TLS_SERVER_NAME",
}


@suggest_names
@dataclass(frozen=True)
class Tls:
    """TLS settings. The files are in PEM format, and are read again for each new connection."""

    ca_file: FilePath | None = None
    """The CAs that verify the broker. Default: the system's roots."""
    cert_file: FilePath | None = None
    """The client certificate. It requires `key_file`."""
    key_file: FilePath | None = None
    server_name: str | None = None
    """The name that the broker's certificate must have. Default: the host of the endpoint."""

    def credentials(self) -> Any:
        """The gRPC channel credentials for the files as they are now."""
        return Credentials(self).current()


TlsOption = Tls | Literal[False] | None
"""None reads the environment, and False is plaintext."""


def credentials_for(tls: TlsOption) -> Credentials | None:
    """Returns None for plaintext."""
    if isinstance(tls, Tls):
        return Credentials(tls)
    if tls is False:
        return None
    if tls is not None:
        raise InvalidArgument(f"tls: must be penstock.Tls(...), False or None, got {tls!r}", field="tls")
    settings = tls_from_environment()
    return None if settings is None else Credentials(settings, from_environment=True)


def check_plaintext(addresses: Iterable[str], tls: TlsOption, token: Token) -> bool:
    """Raises if the token would leave this machine in plaintext. Returns whether it is confined to this machine."""
    if not token.is_set or tls is not None or read_switch("PENSTOCK_TLS") is not None or tls_from_environment():
        return False
    for address in addresses:
        if not is_loopback(address):
            raise InvalidArgument(
                f"tls: the token would travel to {address} in plaintext; set PENSTOCK_TLS=1 to use TLS, or "
                "PENSTOCK_TLS=0 if the network is encrypted by other means",
                field="tls",
            )
    return True


def read_switch(variable: str) -> bool | None:
    """Returns None if the environment variable is unset or empty."""
    text = os.environ.get(variable, "").strip().lower()
    if text not in ("", "0", "false", "1", "true"):
        raise InvalidArgument(f"{variable}: must be 1, true, 0 or false, got {text!r}", field=variable)
    return text in ("1", "true") if text else None


def tls_from_environment() -> Tls | None:
    switch = read_switch("PENSTOCK_TLS")
    settings = {option: os.environ[name] for option, name in _VARIABLES.items() if os.environ.get(name)}
    if switch is False or not (switch or settings):
        return None
    return Tls(**settings)


class Credentials:
    """The newest valid contents of the TLS files. Thread-safe without a lock: at worst two threads read them."""

    def __init__(self, tls: Tls, *, from_environment: bool = False) -> None:
        self.server_name = tls.server_name
        self._from_environment = from_environment
        if (tls.cert_file is None) != (tls.key_file is None):
            names = "PENSTOCK_TLS_CERT and PENSTOCK_TLS_KEY" if from_environment else "cert_file and key_file"
            raise InvalidArgument(f"tls: {names} go together; set both or neither", field="tls")
        files = {"ca_file": tls.ca_file, "cert_file": tls.cert_file, "key_file": tls.key_file}
        self._paths = {option: Path(path).absolute() for option, path in files.items() if path is not None}
        self._contents: dict[str, bytes] = {}
        self._last_problem = ""
        self._load()

    def current(self) -> Any:
        try:
            self._load()
        except InvalidArgument as error:  # a renewal may be replacing the files right now
            if error.message != self._last_problem:
                _log.warning("%s; using the previous TLS files", error)
            self._last_problem = error.message
        contents = self._contents
        roots = contents.get("ca_file") or _system_roots()
        return grpc.ssl_channel_credentials(roots, contents.get("key_file"), contents.get("cert_file"))

    def _load(self) -> None:
        contents = {}
        for option, path in self._paths.items():
            try:
                contents[option] = path.read_bytes()
            except OSError as error:
                self._reject(option, f"cannot read {path}: {error.strerror}")
        if contents != self._contents:
            self._validate()
        self._contents, self._last_problem = contents, ""

    def _validate(self) -> None:
        """gRPC reports an invalid file only as a failed connection."""
        context, paths = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT), self._paths
        for option in paths.keys() - {"key_file"}:
            try:
                context.load_verify_locations(paths[option])
            except OSError:
                self._reject(option, f"{paths[option]} is not a certificate in PEM format")
        if "key_file" in paths:
            try:
                context.load_cert_chain(paths["cert_file"], paths["key_file"], password="")
            except OSError as error:
                self._reject("key_file", f"{paths['key_file']} must be the certificate's unencrypted PEM key: {error}")

    def _reject(self, option: str, problem: str) -> NoReturn:
        field = _VARIABLES[option] if self._from_environment else f"tls.{option}"
        raise InvalidArgument(f"{field.replace('.', ': ')}: {problem}", field=field) from None


def _system_roots() -> bytes | None:
    """The roots that Python's ssl module trusts. With None, gRPC uses its bundled list, which has no private CAs."""
    paths = ssl.get_default_verify_paths()
    files = [Path(paths.cafile)] if paths.cafile else []
    if paths.capath and (not files or paths.openssl_capath_env in os.environ):
        files += Path(paths.capath).glob("*.[0-9]")
    roots = [file.read_bytes() for file in files if os.access(file, os.R_OK)]
    if not roots:  # Windows has a certificate store
        store = ssl.create_default_context().get_ca_certs(binary_form=True)
        roots = [ssl.DER_cert_to_PEM_cert(certificate).encode() for certificate in store]
    return b"\n".join(roots) or None
