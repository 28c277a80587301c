"""An OpenID Connect issuer on a loopback port, whose keys and failures a test controls. PyJWT signs its tokens."""

import base64
import functools
import json
import ssl
import threading
import time
import uuid
from contextlib import suppress
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from importlib import import_module
from typing import Any

# The type checker's environment lacks these Debian packages.
pyjwt = import_module("jwt")
_ec = import_module("cryptography.hazmat.primitives.asymmetric.ec")
_rsa = import_module("cryptography.hazmat.primitives.asymmetric.rsa")

CURVE_BITS = {"ES256": 256, "ES384": 384, "ES512": 521}
# As many as Microsoft Entra ID puts into a token.
MANY_GROUPS = [str(uuid.UUID(int=number)) for number in range(200)]


def base64url(data: bytes) -> str:
    return base64.urlsafe_b64encode(data).decode().rstrip("=")


def _number(value: int, bits: int) -> str:
    return base64url(value.to_bytes((bits + 7) // 8))


@functools.cache
def _rsa_key(bits: int) -> Any:
    return _rsa.generate_private_key(65537, bits)


class Key:
    """Every EC key is new. RSA keys of one size are the same, because they are slow to generate."""

    def __init__(self, algorithm: str = "ES256", bits: int = 2048, **members: str) -> None:
        self.algorithm = algorithm
        if algorithm in CURVE_BITS:
            bits = CURVE_BITS[algorithm]
            self.private = _ec.generate_private_key(getattr(_ec, f"SECP{bits}R1")())
            point = self.private.public_key().public_numbers()
            public = {"kty": "EC", "crv": f"P-{bits}", "x": _number(point.x, bits), "y": _number(point.y, bits)}
        else:
            self.private = _rsa_key(bits)
            public = {"kty": "RSA", "n": _number(self.private.public_key().public_numbers().n, bits), "e": "AQAB"}
        self.jwk = public | {"kid": uuid.uuid4().hex} | members

    def sign(self, claims: dict[str, Any], **header: Any) -> str:
        return str(pyjwt.encode(claims, self.private, self.algorithm, {"kid": self.jwk["kid"], **header}))


class Issuer(ThreadingHTTPServer):
    def __init__(self, tls: ssl.SSLContext | None = None) -> None:
        super().__init__(("127.0.0.1", 0), _Handler)
        if tls:
            self.socket = tls.wrap_socket(self.socket, server_side=True)
        self.url = f"{'https' if tls else 'http'}://127.0.0.1:{self.server_port}"
        self.keys = [Key()]
        self.discovery = {"issuer": self.url, "jwks_uri": f"{self.url}/keys"}
        self.failure: tuple[int, bytes] | None = None  # replaces every response
        self.required_token = ""
        self.responsive = threading.Event()
        self.responsive.set()
        self.requests: list[str] = []
        threading.Thread(target=self.serve_forever, args=(0.05,), daemon=True).start()

    def close(self) -> None:
        self.responsive.set()
        self.shutdown()
        self.server_close()

    def entry(self, **settings: Any) -> dict[str, Any]:
        """Returns its item for the list `issuers` of an access file."""
        return {"name": "corp", "url": self.url, "audiences": ["penstock"], **settings}

    def claims(self, **changes: Any) -> dict[str, Any]:
        """None omits a claim."""
        claims = {"iss": self.url, "aud": "penstock", "sub": "ann", "exp": int(time.time()) + 3600, **changes}
        return {name: value for name, value in claims.items() if value is not None}

    def token(self, **changes: Any) -> str:
        return self.keys[-1].sign(self.claims(**changes))


class _Handler(BaseHTTPRequestHandler):
    server: Issuer

    def do_GET(self) -> None:
        issuer = self.server
        issuer.requests.append(self.path)
        issuer.responsive.wait()
        keys = {"keys": [key.jwk for key in issuer.keys]}
        document = {"/.well-known/openid-configuration": issuer.discovery, "/keys": keys}.get(self.path)
        status, body = issuer.failure or (200 if document else 404, json.dumps(document).encode())
        if issuer.required_token and self.headers["Authorization"] != f"Bearer {issuer.required_token}":
            status, body = 401, b""
        with suppress(ConnectionError):  # the broker has stopped or timed out
            self.send_response(status)
            self.send_header("Content-Length", str(len(body)))
            self.end_headers()
            self.wfile.write(body)

    def log_message(self, *_: Any) -> None:
        pass
