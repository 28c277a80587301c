#!/usr/bin/env python3
"""Checks that each wrong type in wrong_types.cc.in causes one short compile error. Usage: compile_errors_test.py CXX"""

import os
import re
import subprocess
import sys
from pathlib import Path

LINES_PER_ERROR = 15


def main() -> None:
    source = Path(__file__).resolve().with_name("wrong_types.cc.in")
    options = ["-std=c++23", "-Wno-cpp", "-fsyntax-only", f"-I{source.parents[3]}"]
    command = [sys.argv[1], *options, "-xc++", str(source)]
    environment = {**os.environ, "LC_ALL": "C"}
    output = subprocess.run(command, capture_output=True, text=True, check=False, env=environment).stderr
    print(output)
    errors = re.findall(r"error: (.*)", output)
    expected = re.findall(r"// expect: (.*)", source.read_text())
    if missing := [text for text in expected if not any(text in error for error in errors)]:
        sys.exit(f"no error mentions {missing}")
    if len(errors) != len(expected):
        sys.exit(f"expected {len(expected)} errors, got {len(errors)}")
    if len(output.splitlines()) > LINES_PER_ERROR * len(expected):
        sys.exit(f"the errors average more than {LINES_PER_ERROR} lines")


if __name__ == "__main__":
    main()
