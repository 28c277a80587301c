"""Keeps a large, short-lived JWT in a token file, as the kubelet does for a service account."""

import threading
import time
from collections.abc import Callable

from harness.issuer import MANY_GROUPS, Issuer

_LIFETIME = 8
# The broker checks its streams once per second.
_CLOSING_DELAY = 2


class JwtRotation:
    def __init__(self, write_token: Callable[[str], None], *, repeats: bool) -> None:
        """Without `repeats`, it writes only the first token."""
        self.issuer = Issuer()
        self._write_token = write_token
        self._repeats = repeats
        self._closed = threading.Event()
        self._rotate()
        self._thread = threading.Thread(target=self._run)
        self._thread.start()

    def token(self, lifetime: float) -> str:
        return self.issuer.token(groups=[*MANY_GROUPS, "team"], exp=time.time() + lifetime)

    def await_expiry(self) -> None:
        """Returns when all tokens that exist now have expired, and their streams are closed."""
        self._closed.wait(_LIFETIME + _CLOSING_DELAY)

    def close(self) -> None:
        self._closed.set()
        self._thread.join()
        self.issuer.close()

    def _rotate(self) -> None:
        self._write_token(self.token(_LIFETIME))

    def _run(self) -> None:
        while self._repeats and not self._closed.wait(0.5):
            self._rotate()
