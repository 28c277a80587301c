"""Certificate authorities and their certificates, for the TLS cases."""

import shutil
import ssl
import subprocess
import tempfile
from pathlib import Path


class Certificates:
    """Creates each CA when a case first names it. The files exist until close()."""

    def __init__(self) -> None:
        self._directory = Path(tempfile.mkdtemp(prefix="penstock-certificates-"))

    def close(self) -> None:
        shutil.rmtree(self._directory)

    def install(self, trusted: str, issuer: str) -> dict[str, str]:
        """Replaces the library's files together, as Kubernetes updates a secret. Returns their constant paths."""
        sources = dict(zip(("cert_file", "key_file"), self._issue(issuer, "DNS:client.test"), strict=True))
        sources["ca_file"] = self._authority(trusted)[0]
        version = Path(tempfile.mkdtemp(dir=self._directory))
        for name, source in sources.items():
            shutil.copy(source, version / name)
        (self._directory / "next").symlink_to(version)
        current = (self._directory / "next").replace(self._directory / "current")
        return {name: str(current / name) for name in sources}

    def server_context(self, issuer: str, trusted: str | None = None, name: str | None = None) -> ssl.SSLContext:
        """With `trusted`, clients need a certificate of that CA. Without `name`, the certificate is for 127.0.0.1."""
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        context.set_alpn_protocols(["h2"])
        context.load_cert_chain(*self._issue(issuer, f"DNS:{name}" if name else "IP:127.0.0.1"))
        if trusted:
            context.verify_mode = ssl.CERT_REQUIRED
            context.load_verify_locations(self._authority(trusted)[0])
        return context

    def _authority(self, name: str) -> tuple[Path, Path]:
        return self._create(name, "-addext", "basicConstraints=critical,CA:TRUE", "-addext", "keyUsage=keyCertSign")

    def _issue(self, issuer: str, subject: str) -> tuple[Path, Path]:
        ca, key = self._authority(issuer)
        return self._create(f"{issuer}-{subject}", "-CA", ca, "-CAkey", key, "-addext", f"subjectAltName={subject}")

    def _create(self, name: str, *options: str | Path) -> tuple[Path, Path]:
        certificate, key = self._directory / f"{name}.pem", self._directory / f"{name}.key"
        if not certificate.exists():
            request = ["openssl", "req", "-config", "/dev/null", "-x509", "-days", "2", "-subj", f"/CN={name}"]
            new_key = ["-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-noenc", "-keyout", str(key)]
            subprocess.run([*request, *new_key, "-out", certificate, *options], check=True, capture_output=True)
        return certificate, key
