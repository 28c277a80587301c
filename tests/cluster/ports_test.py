#!/usr/bin/env python3
"""Local clusters that are created at the same time get different ports."""

import random
import subprocess
import sys
import unittest
from pathlib import Path

import local_cluster


class Ports(unittest.TestCase):
    def test_another_process_skips_a_range_on_which_nothing_listens_yet(self) -> None:
        random.seed(1)
        first = local_cluster.free_ports(30)
        program = "import local_cluster, random; random.seed(1); print(local_cluster.free_ports(30))"
        other = subprocess.check_output([sys.executable, "-Bc", program], cwd=Path(local_cluster.__file__).parent)
        self.assertNotEqual(int(other), first)


if __name__ == "__main__":
    unittest.main()
