import os
import subprocess
import sys


def test_nested_messages_exist_without_upb() -> None:
    program = """
from penstock._proto.workflow_service_pb2 import ApplyStepRequest
print(ApplyStepRequest(poll=ApplyStepRequest.Poll()).HasField("poll"))
"""
    environment = os.environ | {"PROTOCOL_BUFFERS_PYTHON_IMPLEMENTATION": "python"}
    assert subprocess.check_output([sys.executable, "-c", program], env=environment, text=True) == "True\n"
