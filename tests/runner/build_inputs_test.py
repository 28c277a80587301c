"""Linters run between the stages of a build. If they changed its inputs, programs would be relinked during tests."""

import subprocess
import tempfile
import unittest
from pathlib import Path

from compiler_cache_test import configured_copy


class BuildInputsTest(unittest.TestCase):
    def test_the_dashboard_does_not_depend_on_generated_types(self):
        checkout = Path(self.enterContext(tempfile.TemporaryDirectory()))
        types = checkout / "broker/dashboard/src/gen/api.ts"
        types.parent.mkdir(parents=True)
        types.touch()
        query = ["ninja", "-t", "query", "broker/dashboard/built"]
        inputs = subprocess.check_output(query, cwd=configured_copy(checkout), text=True)
        self.assertIn("src/main.tsx", inputs)
        self.assertNotIn("src/gen/", inputs)


if __name__ == "__main__":
    unittest.main(verbosity=2)
