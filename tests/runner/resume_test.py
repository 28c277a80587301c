"""--resume repeats exactly the tests that have not passed on the same tree."""

import os
import shutil
import signal
import unittest

from toy_project import ToyProject


def check(name, script="true", options=""):
    """A test that logs its start, and fails if build/NAME.fails exists."""
    command = f"echo {name} >> ../ran && test ! -e ../{name}.fails && {script}"
    return f'penstock_check({name} COMMAND sh -c "{command}" {options})\n'


class ResumeTest(ToyProject):
    def ran(self, *arguments, **environment):
        self.write("build/ran", "")
        self.expect(*arguments, **environment)
        return (self.root / "build/ran").read_text().split()

    def test_passes_survive_a_kill(self):
        self.project(check("first") + check("second", "cat ../gate", "PROPERTIES DEPENDS first"), "gate")
        runner = self.start("--full --only tests")
        with open(self.root / "build/gate", "w"):
            os.killpg(runner.pid, signal.SIGKILL)
            runner.wait()
        (self.root / "build/gate").unlink()
        self.write("build/gate", "")
        self.assertEqual(self.ran("--full --only tests --resume", 0, "2 passed", "resuming after 1"), ["second"])
        self.assertEqual(self.ran("--full --only tests --resume", 0, "2 passed"), [])

    def test_skips_and_failures_run_again(self):
        part = "echo SKIPPED: case: no printer"
        self.project(check("fails", "false") + check("skips", "exit 77") + check("part", part) + check("known", part))
        self.write("tests/allowed_skips.txt", "known/case: a reason\n")
        self.expect("--resume", 1, "3 passed, 1 failed, 3 skipped", "no run is recorded")
        self.assertCountEqual(self.ran("--resume", 1, "3 passed, 1 failed, 3 skipped"), ["fails", "skips", "part"])

    def test_a_later_failure_revokes_a_pass(self):
        self.project(check("flaky"))
        self.expect("flaky", 0, "1 passed")
        self.write("build/flaky.fails", "")
        self.expect("flaky", 1, "0 passed, 1 failed")
        self.expect("flaky --resume", 1, "0 passed, 1 failed")

    def test_a_shallower_run_is_no_pass_of_a_deeper_one(self):
        self.project(check("one", options="FILTER argument LABELS quick"))
        path = self.fake_programs({"clang++-22": ""})
        self.expect("one case", 0, "1 passed")
        self.expect("--resume one case", 64, "cannot be combined")
        for options in ("", "--full", "--only asan"):
            self.assertEqual(self.ran(f"--resume one {options}", 0, "1 passed", PATH=path), ["one"])
        self.assertEqual(self.ran("--resume one", 0, "1 passed", "starting over", PENSTOCK_SEEDS="9"), ["one"])

    def test_fixtures_run_again_only_for_remaining_tests(self):
        roles = {"setup": "SETUP", "good": "REQUIRED", "bad": "REQUIRED", "cleanup": "CLEANUP"}
        self.project("".join(check(name, options=f"PROPERTIES FIXTURES_{role} f") for name, role in roles.items()))
        self.write("build/bad.fails", "")
        self.expect("small", 1, "3 passed, 1 failed")
        (self.root / "build/bad.fails").rename(self.root / "build/cleanup.fails")
        self.assertEqual(self.ran("small --resume", 1, "3 passed, 1 failed"), ["setup", "bad", "cleanup"])
        (self.root / "build/cleanup.fails").unlink()
        self.assertEqual(self.ran("small --resume", 0, "4 passed"), ["setup", "cleanup"])
        self.assertEqual(self.ran("small --resume", 0, "4 passed"), [])
        self.assertEqual(self.ran("good", 0, "3 passed"), ["setup", "good", "cleanup"])

    def test_a_changed_tree_starts_over(self):
        self.project(check("one"))
        self.expect("one", 0, "1 passed")
        file = self.root / "untracked"
        for change in (file.touch, lambda: file.write_text("edit"), lambda: file.chmod(0o755)):
            change()
            self.assertEqual(self.ran("one --resume", 0, "1 passed", "starting over"), ["one"])
        file.unlink()
        self.assertEqual(self.ran("one --resume", 0, "1 passed"), [])

    def test_another_checkout_of_the_same_tree_resumes(self):
        self.project(check("one") + check("two"))
        self.expect("one", 0, "1 passed")
        cache = str(self.cache)
        self.project(check("one") + check("two"))
        self.assertEqual(self.ran("small --resume", 0, "2 passed", XDG_CACHE_HOME=cache), ["two"])

    def test_the_passes_of_an_unused_tree_expire(self):
        self.project(check("one"))
        self.expect("one", 0, "1 passed")
        (tree,) = (self.cache / "penstock/passes").iterdir()
        os.utime(tree, (0, 0))
        self.write("source", "edit")
        self.expect("one", 0, "1 passed")
        self.assertFalse(tree.exists())

    def test_a_pass_after_an_edit_does_not_count_for_the_original_tree(self):
        self.project(check("edits", "echo new > ../../source"))
        for _ in range(2):
            self.write("source", "old")
            self.assertEqual(self.ran("edits --resume", 0, "1 passed", "changed during the run"), ["edits"])

    def test_without_a_writable_cache_everything_runs(self):
        self.project(check("one"))
        for _ in range(2):
            ran = self.ran("one --resume", 0, "1 passed", "set XDG_CACHE_HOME", XDG_CACHE_HOME=os.devnull)
            self.assertEqual(ran, ["one"])

    def test_without_a_checkout_everything_runs(self):
        self.project(check("one"))
        shutil.rmtree(self.root / ".git")
        self.expect("one", 0, "1 passed")
        self.assertEqual(self.ran("one --resume", 0, "1 passed", "needs a git checkout"), ["one"])


if __name__ == "__main__":
    unittest.main(verbosity=2)
