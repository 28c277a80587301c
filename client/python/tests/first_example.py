"""first_example.py PYTHON: runs the first example of README.md as a reader does, with another interpreter, in an empty
folder, and compares what it prints."""

import os
import re
import subprocess
import sys
import tempfile
from pathlib import Path

from penstock.testing import TestBroker

readme = (Path(__file__).parent.parent / "README.md").read_text(encoding="utf-8")
example = re.findall(r"^```python\n(.*?)^```$", readme, re.MULTILINE | re.DOTALL)[0]
python = str(Path(sys.argv[1]).absolute())
with TestBroker() as broker, tempfile.TemporaryDirectory() as folder:
    (Path(folder) / "mail.py").write_text(example, encoding="utf-8")
    ran = subprocess.run(
        [python, "mail.py"],
        cwd=folder,
        env={**os.environ, "PENSTOCK_ENDPOINT": broker.endpoint},
        capture_output=True,
        text=True,
        check=False,
    )
expected = re.findall(r"print\(.*\)  # (.*)$", example, re.MULTILINE)
if ran.returncode != 0 or ran.stdout.splitlines() != expected:
    sys.exit(f"the first example of README.md printed {ran.stdout!r}, not {expected}\n{ran.stderr}")
print("the first example of README.md runs with the built package")
