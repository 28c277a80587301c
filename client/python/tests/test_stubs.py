"""Users may have generated stubs of the same files, as docs/reference/api.md shows: penstock/v1/*_pb2.py in a folder of theirs."""

from __future__ import annotations

import os
import subprocess
import sys
from pathlib import Path

import pytest

PROTO = Path(__file__).parent.parent.parent.parent / "proto"

OURS = "import penstock; client = penstock.Client()"
THEIRS = "from penstock.v1 import task_service_pb2, worker_service_pb2; task_service_pb2.EnqueueRequest(request_id='a')"


@pytest.mark.parametrize("script", [f"{OURS}\n{THEIRS}", f"{THEIRS}\n{OURS}"])
def test_generated_stubs_and_the_library_are_imported_side_by_side(tmp_path: Path, script: str) -> None:
    files = sorted(str(path) for path in PROTO.glob("penstock/v1/*.proto"))
    command = [sys.executable, "-m", "grpc_tools.protoc", f"-I{PROTO}", f"--python_out={tmp_path}", *files]
    subprocess.run(command, check=True)
    subprocess.run([sys.executable, "-c", script], env={**os.environ, "PYTHONPATH": str(tmp_path)}, check=True)
