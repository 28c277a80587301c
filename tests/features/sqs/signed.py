"""An access file with SQS credentials."""

from pathlib import Path

import aws
from harness.paths import BIN
from programs import run


class AccessFile:
    """The principal `root` has all permissions. Start brokers with `options`."""

    def __init__(self, directory: Path) -> None:
        path, key_file = directory / "access.yaml", directory / "sqs.key"
        path.write_text("rules:\n  - {who: [root], queues: ['*'], rights: [all]}\n")
        create = (BIN / "penstock", "access", "token", "create", "root", "--file", path)
        self.token_file = directory / "root.token"
        self.token_file.write_text(run(*create))
        keys = dict(line.split("=", 1) for line in run(*create, "--sqs", key_file).splitlines())
        self.credentials = aws.Credentials(keys["AWS_ACCESS_KEY_ID"], keys["AWS_SECRET_ACCESS_KEY"])
        self.options = ("--access.file", str(path), "--sqs.key-file", str(key_file))
