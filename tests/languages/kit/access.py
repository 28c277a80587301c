"""The access file of a cluster or of a broker that a case has for itself, and the tokens in it."""

import hashlib
import json
import secrets
from pathlib import Path
from typing import Any

from kit.values import Names

_KIT = "kit"
_LATE = "2099-01-01T00:00:00Z"


def _new_token() -> str:
    return "pst_" + secrets.token_urlsafe(32)


def _replace(path: Path, text: str) -> None:
    """In one step, so that nobody reads half of it."""
    draft = path.with_suffix(".new")
    draft.write_text(text, encoding="utf-8")
    draft.replace(path)


class Access:
    """Files in a folder that the caller owns. Each token that a case names becomes one of its names."""

    def __init__(self, folder: Path, names: Names) -> None:
        self.file = folder / "access.yaml"
        self._token_file = folder / "token"
        self._tokens = {"unknown_token": _new_token()}
        self.lend_to(names)

    def lend_to(self, names: Names) -> None:
        """For the case with these names."""
        self._names = names
        names.save("token_file", str(self._token_file))
        for name, token in self._tokens.items():
            names.save(name, token)

    def write(self, access: dict[str, Any]) -> str:
        """Returns the kit's token, which has all rights. It is new each time, and so shows which file is in force."""
        own = _new_token()
        holders = [(own, {"who": _KIT})]
        for name, holder in access.get("tokens", {}).items():
            token = self._tokens.setdefault(name, _new_token())
            self._names.save(name, token)
            holders.append((token, holder))
        rules = [{"who": [_KIT], "queues": ["*"], "rights": ["all"]}, *self._names.fill(access.get("rules", []))]
        tokens = [
            {"ends": _LATE, **holder, "sha256": hashlib.sha256(token.encode()).hexdigest()} for token, holder in holders
        ]
        issuers = {"issuers": access["issuers"]} if "issuers" in access else {}
        quotas = {"quotas": self._names.fill(access["quotas"])} if "quotas" in access else {}
        _replace(self.file, json.dumps({"rules": rules, "tokens": tokens, **issuers, **quotas}, indent=2))
        return own

    def write_token_file(self, text: str) -> None:
        _replace(self._token_file, self._names.fill(text) + "\n")
