"""The linters find what they are for, in a small repository."""

import json
import os
import shutil
import subprocess
import sys
import tempfile
import unittest
from pathlib import Path

HERE = Path(__file__).resolve().parent
FINDING = "struct Implicit {\n  Implicit(int value);\n};\n"
COUNTER = """#include "absl/base/thread_annotations.h"
struct ABSL_LOCKABLE Mutex {};
struct Counter {
  Mutex mutex;
  int value ABSL_GUARDED_BY(mutex);
};
"""
UNLOCKED_READ = "int Read(Counter& counter) { return counter.value; }\n"


class Repository(unittest.TestCase):
    def setUp(self):
        self.directory = Path(self.enterContext(tempfile.TemporaryDirectory())).resolve()
        self.root = self.directory / "first"
        self.write(".gitignore", "/build\n")
        for name in (".clang-format", ".clang-tidy"):
            shutil.copy(HERE.parents[1] / name, self.root)
        self.git("init", "--quiet")

    def write(self, name, text):
        (self.root / name).parent.mkdir(parents=True, exist_ok=True)
        (self.root / name).write_text(text)

    def git(self, *arguments):
        options = ["-c", "user.name=test", "-c", "user.email=test@localhost", "-c", "commit.gpgsign=false"]
        return subprocess.check_output(["git", *options, *arguments], cwd=self.root, text=True)

    def commit(self):
        self.git("add", "--all")
        self.git("commit", "--quiet", "--allow-empty", "--message=test")

    def make_crash(self, program):
        self.write(f"../bin/{program}", '#!/bin/sh\n[ "$1" = --version ] || kill -KILL $$\n')
        (self.directory / "bin" / program).chmod(0o755)

    def expect(self, code, words=""):
        path = f"{self.directory}/bin:{os.environ['PATH']}"
        environment = {**os.environ, "XDG_CACHE_HOME": str(self.directory), "PATH": path}
        done = subprocess.run(self.command(), env=environment, capture_output=True, text=True)
        self.assertEqual(done.returncode, code, done.stdout + done.stderr)
        self.assertIn(words, done.stdout + done.stderr)


class FormatTest(Repository):
    def command(self):
        return [HERE / "style", "cpp", self.root]

    def test_an_unformatted_file_fails(self):
        self.write("a.h", "int  a ;\n")
        self.expect(1, "a.h:1")

    def test_the_frozen_probes_are_left_out(self):
        self.write("a.h", "int a;\n")
        self.write("tests/compat/probes/api/a.h", "int  a ;\n")
        self.expect(0)

    def test_a_crash_fails(self):
        self.write("a.h", "int a;\n")
        self.expect(0)
        self.make_crash("clang-format")
        self.expect(1, "clang-format failed")


class DuplicateTypesTest(Repository):
    def command(self):
        return [sys.executable, HERE / "duplicate_types.py", self.root]

    def test_only_external_definitions_in_one_namespace_collide(self):
        self.write("a.h", "namespace x {\nclass Rate;\n}\nnamespace a::b {\n\nclass Rate {};\n}  // namespace a::b\n")
        self.write("b.h", "namespace a {\n\nclass Rate {};\n}  // namespace a\n")
        self.write("c.cc", "namespace a {\nnamespace {\nclass Rate {};\n}  // namespace\n}  // namespace a\n")
        self.expect(0, "2 types")
        self.write("d.cc", "namespace a {\nnamespace b {\nstruct [[nodiscard]] Rate final : Base {};\n")
        self.expect(1, "a::b::Rate is defined in a.h and d.cc")


class TidyTest(Repository):
    def setUp(self):
        super().setUp()
        self.write("broker/old.cc", FINDING)
        self.write("broker/used.h", "using Value = int;\n")
        self.write("tests/a_test.cc", '#include "broker/used.h"\n')
        self.set_base()

    def set_base(self):
        self.commit()
        self.write("tests/lint/tidy_base", self.git("rev-parse", "HEAD"))

    def command(self):
        self.write("build/all.unity.cc", '#include "broker/old.cc"\n#include "tests/a_test.cc"\n')
        entry = {"file": f"{self.root}/build/all.unity.cc", "command": f"c++ -I{self.root} -std=gnu++23"}
        others = [entry | {"file": str(file)} for file in sorted(self.root.glob("client/*.cc"))]
        self.write("build/compile_commands.json", json.dumps([entry, *others]))
        return [sys.executable, HERE / "tidy.py", self.root, self.root / "build"]

    def test_a_header_changed_before_the_last_commit_is_checked(self):
        self.write("broker/used.h", FINDING)
        self.commit()
        self.commit()
        self.expect(1, "used.h:2:3: error")
        self.expect(1, "used.h:2:3: error")

    def test_an_old_file_is_checked_for_new_code_but_not_for_new_wording(self):
        self.write("broker/old.cc", FINDING + 'const char* text = "old";\n')
        self.commit()
        self.write("tests/lint/tidy_base", self.git("rev-parse", "HEAD"))
        self.write("broker/old.cc", FINDING + 'const char* text = "new " "words";  // comment\n')
        self.expect(0, "0 files changed")
        self.write("broker/old.cc", FINDING + 'const char* text = "http://old"; int added;\n')
        self.expect(1, "old.cc:2:3: error")

    def test_a_source_in_a_unity_file_is_checked(self):
        self.write("tests/a_test.cc", FINDING)
        self.expect(1, "a_test.cc:2:3: error")

    def test_all_new_files_are_checked_even_if_nothing_builds_them(self):
        for number in range(20):
            self.write(f"worker/{number}.cc", "int Fine();\n")
        self.write("worker/last.h", FINDING)
        self.expect(1, "last.h:2:3: error")
        self.expect(1, "20 cached")

    def test_a_pass_is_cached_for_other_checkouts_until_an_include_changes(self):
        self.write("tests/a_test.cc", '#include "broker/used.h"\nValue value = 1;\n')
        self.expect(0, "0 cached")
        self.root = self.root.rename(self.directory / "second")
        self.expect(0, "1 cached")
        self.write("broker/used.h", "using Value = bool;\n")
        self.expect(1, "modernize-use-bool-literals")

    def test_a_crash_fails(self):
        self.write("tests/a_test.cc", "int Fine();\n")
        self.make_crash("clang-tidy-22")
        self.expect(1, "exited with -9")

    def test_a_source_is_not_judged_as_a_header(self):
        text = "namespace n {\nint x();\n}\nusing n::x;\n"
        self.write("tests/a_test.cc", text)
        self.expect(0)
        self.write("broker/used.h", text)
        self.expect(1, "google-global-names-in-headers")

    def test_a_move_with_a_new_guard_and_other_includes_is_no_change(self):
        header = "#ifndef {0}\n#define {0}\n{1}#endif  // {0}\n"
        self.write("broker/a.h", header.format("BROKER_A_H_", FINDING))
        self.write("tests/a_test.cc", '#include "broker/a.h"\n#include "broker/used.h"\n')
        self.set_base()
        (self.root / "broker/a.h").unlink()
        self.write("worker/b.h", header.format("WORKER_B_H_", FINDING))
        self.write("tests/a_test.cc", '#include "broker/used.h"\n#include "worker/b.h"\n')
        self.expect(0, "0 files changed")
        self.commit()
        self.expect(0, "0 files changed")
        self.write("worker/b.h", header.format("WORKER_B_H_", FINDING + "int Added();\n"))
        self.expect(1, "b.h:4:3: error")

    def test_a_copy_of_an_old_file_is_new(self):
        self.write("broker/copy.cc", FINDING)
        self.expect(1, "copy.cc:2:3: error")

    def test_an_access_without_the_lock_fails(self):
        self.write("tests/a_test.cc", COUNTER + UNLOCKED_READ)
        self.expect(1, "requires holding mutex")

    def test_callers_of_a_changed_header_are_checked_for_locks_but_not_linted(self):
        self.write("broker/used.h", "struct Counter { int value; };\n")
        self.write("broker/indirect.h", '#pragma once\n#include "broker/used.h"\n')
        caller = 2 * '#include "broker/indirect.h"\n' + FINDING + UNLOCKED_READ
        self.write("client/caller.cc", caller)
        self.set_base()
        self.write("broker/used.h", "struct Counter { int value, other; };\n")
        self.expect(0, "changed header; 2 to check")
        self.expect(0, "changed header; 0 to check")
        self.write("broker/used.h", COUNTER)
        self.expect(1, "caller.cc:6:45: error: reading variable 'value' requires holding mutex")

    def test_the_limit_on_callers_prefers_headers_with_lock_annotations(self):
        for number in range(9):
            self.write(f"client/{number}.cc", '#include "broker/used.h"\n')
        self.write("client/counter.h", "struct Counter { int value; };\n")
        self.write("client/last.cc", '#include "client/counter.h"\n' + UNLOCKED_READ)
        self.set_base()
        self.write("broker/used.h", "using Value = long;\n")
        self.expect(0, "8 to check\n2 of them are over the limit")
        self.write("client/counter.h", COUNTER)
        self.expect(1, "requires holding mutex")

    def test_the_base_advances_only_to_published_commits(self):
        self.write("broker/published.cc", FINDING)
        self.commit()
        self.git("update-ref", "refs/remotes/origin/main", "HEAD")
        self.write("broker/local.cc", "int Fine();\n")
        self.commit()
        self.expect(1, "2 files changed")
        subprocess.run([shutil.copy(HERE / "advance_tidy_base", self.root / "tests/lint")], check=True)
        self.expect(0, "1 files changed")

    def test_a_missing_base_is_a_skip(self):
        self.write("tests/lint/tidy_base", "0" * 40)
        self.expect(77, "--unshallow")


if __name__ == "__main__":
    unittest.main(verbosity=2)
