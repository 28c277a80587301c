"""What the runner overlaps, and what it keeps apart. Two commands that open the same FIFO must run at once."""

import os
import select
import signal
import subprocess
import sys
import unittest

from execution import Execution
from passes import Passes
from plan import Plan
from processes import Processes
from scheduler import Job, next_job
from steps import Request
from timing import Span, wall_seconds
from toy_project import HANG_SECONDS, ToyProject


class OverlapTest(ToyProject):
    def test_scripts_overlap_the_build_of_tests_and_no_barrier_follows(self):
        niceness = min(os.nice(0) + 10, 19)
        self.project(
            f"""
            add_custom_target(programs COMMAND touch product)
            add_custom_target(cases COMMAND sh -c "nice > ../compiling && touch compiled" VERBATIM)
            penstock_check(script BUILDS programs
              COMMAND sh -c "test -e product && test $(cat ../compiling) = {niceness} && cat ../testing")
            penstock_check(compiled COMMAND sh -c "test -e compiled && echo > ../testing" BUILDS cases)""",
            "compiling",
            "testing",
        )
        self.expect("", 0, "3 passed, 0 failed")

    def test_test_packages_install_during_the_build_and_before_requirements_are_checked(self):
        self.project(
            """
            file(READ build/installed-libpq-dev needed_to_configure)
            add_custom_target(programs COMMAND cat ../installing)
            penstock_check(script COMMAND new-tool REQUIRES new-tool BUILDS programs)""",
            "installing",
        )
        self.command = [self.root / "deploy/test"]
        scripts = {
            "df": "echo 99999999",
            "sudo": 'shift 2; exec "$@"',
            "dpkg-query": 'for name; do case $name in libpq-dev | jq) ;; *) echo "ii $name" ;; esac; done',
            "apt-get": """cd "${0%/*}"; case "$*" in
                *libpq-dev) touch ../installed-libpq-dev ;;
                *jq) [ -e ../tried ] || { touch ../tried; echo > ../installing; }
                     [ -z "$OFFLINE" ] && ln -s /bin/true new-tool ;; esac""",
        }
        path = self.fake_programs(scripts)
        self.expect("", 0, "1 passed, 0 failed, 1 skipped", "cannot install packages", PATH=path, OFFLINE="1")
        (self.root / "build/tried").unlink()
        self.expect("", 0, "2 passed, 0 failed, 0 skipped", PATH=path, OFFLINE="")

    def test_a_failed_linter_ends_the_build(self):
        self.project(
            """
            add_custom_target(endless ALL COMMAND sh -c "echo > ../building && sleep infinity" VERBATIM)
            penstock_check(format COMMAND sh -c "cat ../building && false" AREA lint)""",
            "building",
        )
        self.expect("", 1, "1 passed, 1 failed", "FAILED   format")

    def test_a_failed_build_ends_the_tests(self):
        self.project(
            """
            add_custom_target(broken ALL COMMAND cat ../testing COMMAND false)
            penstock_check(endless COMMAND sh -c "echo > ../testing && sleep infinity")""",
            "testing",
        )
        self.expect("", 1, "1 passed, 1 failed", "FAILED   build for tests", "tests not run: 1")

    def test_signals_end_the_build_and_the_tests(self):
        self.project(
            """
            add_custom_target(endless ALL COMMAND sh -c "exec sleep infinity > ../building" VERBATIM)
            penstock_check(endless COMMAND sh -c "exec sleep infinity > ../testing")""",
            "building",
            "testing",
        )
        for send, number in ((os.killpg, signal.SIGINT), (os.kill, signal.SIGTERM)):
            runner = self.start("")
            with open(self.root / "build/building") as building, open(self.root / "build/testing") as testing:
                send(runner.pid, number)
                output, _ = runner.communicate(timeout=HANG_SECONDS)
                self.assertEqual(runner.returncode, 128 + number, output)
                # Each read returns when its writer has exited.
                self.assertEqual(building.read() + testing.read(), "")

    def test_a_signal_ends_a_test_that_has_its_own_pid_namespace(self):
        unshare = "unshare --pid --kill-child" + (" --map-root-user" if os.geteuid() else "")
        if subprocess.run([*unshare.split(), "true"], capture_output=True).returncode != 0:
            self.skipTest("this machine does not allow PID namespaces")
        self.project(
            f'penstock_check(endless COMMAND {unshare} sh -c "exec sleep {2 * HANG_SECONDS} > ../testing")', "testing"
        )
        runner = self.start("")
        with open(self.root / "build/testing") as testing:
            runner.terminate()
            runner.communicate(timeout=HANG_SECONDS)
            self.assertTrue(select.select([testing], [], [], HANG_SECONDS)[0], "the test is still running")

    def test_each_phase_has_its_own_cpu_time(self):
        self.project(f"""
            add_custom_target(programs)
            penstock_check(tidy COMMAND true AREA tidy)
            penstock_check(busy COMMAND "{sys.executable}" ../../busy.py BUILDS programs)""")
        self.write("busy.py", "import time\nwhile time.process_time() < 1: pass")
        output = self.expect("--elapsed=600", 0, "3 passed")
        rows = r"packages +1\d:.*\nconfigure .*\nlint .* 0:00\ntidy .*\ncompile product .*\ncompile tests .*\n"
        self.assertRegex(output, rows + r"tests .* 0:0[1-9]\nwhole run +1\d:")

    def test_what_must_not_overlap(self):
        self.project("""
            add_custom_target(programs)
            add_custom_target(installable)
            penstock_check(script COMMAND true BUILDS programs PROCESSORS 9)
            penstock_check(demo COMMAND true BUILDS programs PROPERTIES RESOURCE_LOCK ninja)
            penstock_check(install COMMAND true BUILDS installable)
            penstock_check(serial COMMAND true PROPERTIES RUN_SERIAL ON)""")
        self.expect("", 0, "5 passed")
        execution = Execution(Request(self.root, 2, False, None, None), Processes(), Passes(self.root, False, set()))
        plan = Plan(execution, set(), None)
        plan.add_step("tests")
        jobs = {job.name: job for job in plan.finish()}

        def startable_beside(running):
            names = ("script", "demo", "install", "serial")
            return [name for name in names if next_job([jobs[name]], [jobs[running]], plan.slots)]

        self.assertEqual(startable_beside("compile tests"), ["script"])
        self.assertEqual(startable_beside("demo"), ["install"])
        self.assertEqual(startable_beside("serial"), [])

    def test_sanitizers_run_before_slow_suites(self):
        self.project("""
            add_custom_target(cases)
            penstock_check(slow COMMAND cat ../tsan/ran ../asan/ran FULL_ONLY COST 900 PROCESSORS 2)
            penstock_check(unit COMMAND touch ran BUILDS cases LABELS quick tsan)""")
        self.expect("--full", 0, "5 passed, 0 failed", PATH=self.fake_programs({"clang++-22": ""}))

    def test_small_jobs_do_not_starve_a_large_one(self):
        running, large, small, build = (Job("", bool, slots=slots) for slots in (1, 2, 1, 0))
        self.assertIs(next_job([large, small, build], [running], 2), build)
        large.after = [build]
        self.assertIs(next_job([large, small, build], [running], 2), small)

    def test_wall_time_counts_overlaps_once_and_omits_gaps(self):
        self.assertEqual(wall_seconds([Span(start, end, 0, "") for start, end in ((8, 9), (0, 4), (1, 2), (3, 5))]), 6)


if __name__ == "__main__":
    unittest.main(verbosity=2)
