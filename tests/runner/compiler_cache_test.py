"""The compiler cache serves a second checkout."""

import json
import os
import shutil
import subprocess
import tempfile
import unittest
from pathlib import Path

from building import cache_hits

ROOT = Path(__file__).resolve().parents[2]
# A unity file that uses the precompiled header.
OBJECT = "broker/model/CMakeFiles/penstock_model.dir/penstock_model_0.unity.cc.o"


def configured_copy(checkout):
    listing = ["git", "-c", "safe.directory=*", "ls-files", "-z", "--cached", "--others", "--exclude-standard"]
    for name in subprocess.check_output(listing, cwd=ROOT, text=True).split("\0"):
        if (ROOT / name).is_file():
            (checkout / name).parent.mkdir(parents=True, exist_ok=True)
            shutil.copy(ROOT / name, checkout / name)
    subprocess.run(["cmake", "--preset", "dev"], cwd=checkout, check=True, stdout=subprocess.DEVNULL)
    return checkout / "build/dev"


class CompilerCacheTest(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.directory = Path(cls.enterClassContext(tempfile.TemporaryDirectory())).resolve()
        cls.builds = [configured_copy(cls.directory / name) for name in ("first", "deeper/with space")]

    def compile(self, build):
        with tempfile.NamedTemporaryFile("r") as log:
            environment = {**os.environ, "CCACHE_STATSLOG": log.name}
            subprocess.run(["ninja", "-j1", OBJECT], cwd=build, env=environment, check=True)
            return cache_hits(log.read())

    def test_the_other_checkout_compiles_nothing_and_tracks_its_own_files(self):
        for number, (writer, reader) in enumerate([self.builds, reversed(self.builds)]):
            for build in self.builds:
                source = build.parents[1] / "broker/model/throttle.cc"
                source.write_text(f'{source.read_text()}static_assert(true, "{self.directory.name} {number}");\n')
                (build / OBJECT).unlink(missing_ok=True)
            hits, total = self.compile(writer)
            self.assertLess(hits, total)
            hits, total = self.compile(reader)
            self.assertGreater(total, 0)
            self.assertEqual(hits, total)
            dependencies = subprocess.check_output(["ninja", "-t", "deps", OBJECT], cwd=reader, text=True)
            self.assertIn("throttle.cc", dependencies)
            self.assertNotIn(str(writer.parents[1]), dependencies)

    def test_only_one_compilation_depends_on_the_location(self):
        """ccache makes include directories relative, but not macros or the text of generated sources."""
        dependent = []
        for entry in json.loads((self.builds[0] / "compile_commands.json").read_text()):
            file = Path(entry["file"])
            macros = "".join(word for word in entry["command"].split() if word.startswith("-D"))
            if str(self.directory) in macros + (file.read_text() if file.exists() else ""):
                dependent.append(file.name)
        self.assertEqual(dependent, ["project_paths.cc"])


if __name__ == "__main__":
    unittest.main(verbosity=2)
