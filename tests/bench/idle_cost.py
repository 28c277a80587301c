#!/usr/bin/env python3
"""Checks that 3,000 idle queues, workers or labels add few instructions to a task. Usage: idle_cost.py PROGRAM"""

import subprocess
import sys

from instructions import count

# Deeper trees stay within this ratio, but five instructions per neighbor do not.
MAX_RATIO = 1.25


def main() -> int:
    program = sys.argv[1]
    counts = {name: count(program, name) for name in subprocess.check_output([program], text=True).split()}
    for name, instructions in counts.items():
        print(f"{name:28}{instructions:9.0f} instructions per task ({instructions / counts['alone']:.2f} x)")
    return int(max(counts.values()) > MAX_RATIO * counts["alone"])


if __name__ == "__main__":
    sys.exit(main())
