"""Encrypted connections."""

from __future__ import annotations

import shutil
import subprocess
from pathlib import Path

import pytest

from penstock import Client, Context, Tls, Worker, errors
from penstock.testing import TestBroker

openssl = shutil.which("openssl")


def stored(context: Context) -> str:
    return context.step.run("over TLS", lambda: "done")


@pytest.mark.skipif(openssl is None, reason="needs the program openssl, to make a certificate")
def test_clients_and_workers_show_and_check_certificates(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    assert openssl is not None
    cert, key = str(tmp_path / "cert.pem"), str(tmp_path / "key.pem")
    command = [openssl, "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:prime256v1", "-nodes"]
    command += ["-subj", "/CN=test", "-addext", "subjectAltName=IP:127.0.0.1", "-keyout", key, "-out", cert]
    subprocess.run(command, check=True, capture_output=True)
    with TestBroker("--tls.cert", cert, "--tls.key", key, "--tls.client-ca", cert) as broker:
        tls = Tls(cert, cert_file=cert, key_file=key)
        worker = Worker(queues=["mail"], endpoint=broker.endpoint, tls=tls)
        worker.handler("t")(stored)
        with worker, Client(broker.endpoint, tls=tls) as client:
            assert client.enqueue("mail", "t").wait() == "done"
        for wrong in (None, Tls(cert)):  # no TLS, and no certificate of the client's
            with Client(broker.endpoint, tls=wrong, fail_fast=True) as client, pytest.raises(errors.Unavailable):
                client.enqueue("mail", "t")
        monkeypatch.setenv("SSL_CERT_FILE", cert)
        monkeypatch.setenv("PENSTOCK_TLS_SERVER_NAME", "replaced.by.the.code")
        with Client(broker.endpoint, tls=Tls(cert_file=cert, key_file=key)) as client:
            assert client.enqueue("mail", "t")
    with pytest.raises(errors.InvalidArgument, match="ca_file: .* is not a certificate"):
        Client(tls=Tls(key))
    with pytest.raises(errors.InvalidArgument, match="key_file: .* unencrypted PEM key"):
        Client(tls=Tls(cert, cert, cert))


def test_a_certificate_that_cannot_be_read_is_named() -> None:
    with pytest.raises(errors.InvalidArgument, match="tls: ca_file: cannot read /nowhere/ca.pem: No such file"):
        Client(tls=Tls("/nowhere/ca.pem"))
    with pytest.raises(errors.InvalidArgument, match="cert_file and key_file go together"):
        Client(tls=Tls("ca.pem", cert_file="client.pem"))
