"""A broker for tests."""

import subprocess
from pathlib import Path
from typing import Any

from kit.caller import Caller
from kit.messages import Api
from kit.problem import LIMIT, Problem


class Broker:
    """`penstock-broker --dev`, which ends with this program, however that ends."""

    def __init__(self, program: Path, api: Api, arguments: list[str]) -> None:
        flags = ["--dev", "--until-input-ends", "--log.level", "error"]
        self._process = subprocess.Popen(
            [str(program), *flags, *arguments],
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            text=True,
        )
        assert self._process.stdout is not None
        said = {}
        for _ in range(2):
            name, _, value = self._process.stdout.readline().strip().partition("=")
            said[name] = value
        if "PENSTOCK_DEV_ENDPOINT" not in said:
            raise Problem(f"{program} did not start: exit code {self._process.wait(LIMIT)}")
        self.endpoint = said["PENSTOCK_ENDPOINT"]
        self._caller = Caller(api, self.endpoint)
        self._control = Caller(api, said["PENSTOCK_DEV_ENDPOINT"])

    def use_token(self, token: str) -> None:
        """For all calls from now on."""
        self._caller.use_token(token)

    def close(self) -> None:
        self._caller.close()
        self._control.close()
        assert self._process.stdin is not None
        self._process.stdin.close()
        try:
            self._process.wait(LIMIT)
        except subprocess.TimeoutExpired:
            self._process.kill()
            raise Problem("the broker did not end with its input") from None

    def call(self, name: str, request: dict[str, Any]) -> Any:
        """As Caller.call."""
        return (self._control if name.startswith("DevService.") else self._caller).call(name, request)

    def watch(self, task_id: str) -> Any:
        """As Caller.watch."""
        return self._caller.watch(task_id)
