"""Turns the steps of a run into a graph of jobs, so that installing, compiling and testing overlap.

Builds run one after another, and take no slots. A test waits for the packages, the static checks and its own targets.
"""

import math
from functools import partial

import catalog
from catalog import Test
from execution import Execution
from scheduler import Job
from steps import INSTRUMENTED, STATIC

# Most tests wait more than they compute.
SLOTS_PER_CORE = 2
# Tests of the full tier alone with at least this COST run after the sanitizers.
SLOW_SUITE_COST = 100


class Plan:
    def __init__(self, execution: Execution, default_tier: set[str], packages: list[str] | None) -> None:
        self._execution, self._request, self._default_tier = execution, execution.request, default_tier
        self.slots = SLOTS_PER_CORE * self._request.jobs
        self.resumed = 0
        self._gates = [Job("packages", partial(execution.install, packages))] if packages else []
        self._builds: list[Job] = []
        self._tests: list[tuple[str, Test, Job]] = []

    def add_step(self, step: str) -> None:
        tests = self._remaining_tests(step)
        self._execution.expect(step, tests)
        builds = self._add_builds(step, tests)
        jobs = {test.name: self._test_job(step, test, tests) for test in tests}
        for test in tests:
            job = jobs[test.name]
            job.after += [jobs[name] for name in test.values("DEPENDS") if name in jobs]
            job.after += [builds[target] for target in test.labels("builds")]
            if "ninja" in job.locks:
                job.after += self._builds
            self._tests.append((step, test, job))
        if step in STATIC:
            self._gates.append(Job(step, self._execution.nothing_failed, list(jobs.values())))

    def finish(self) -> list[Job]:
        """Adds the dependencies on later steps, and returns all jobs."""
        sanitized = [job for step, _, job in self._tests if step in INSTRUMENTED]
        for step, test, job in self._tests:
            if test.properties.get("RUN_SERIAL"):
                job.after += self._builds
                job.slots, job.priority = self.slots, -math.inf
            if step == "tests" and test.base_name not in self._default_tier and test.cost >= SLOW_SUITE_COST:
                job.after += sanitized
        return [*self._gates, *self._builds, *(job for _, _, job in self._tests)]

    def _remaining_tests(self, step: str) -> list[Test]:
        """The tests to run. The other selected tests keep their recorded passes."""
        preset = self._request.test_preset(step)
        listed = catalog.load(self._request.root, "--preset", preset)
        selected = self._request.tests_of(step, listed)
        passes = {test.name: self._execution.passes.find(preset, test.name) for test in selected}
        remaining = catalog.with_fixtures([test for test in selected if not passes[test.name]], listed)
        for test in selected:
            if test not in remaining and (result := passes[test.name]):
                self._execution.results[step, test.name] = result
                self.resumed += 1
        return remaining

    def _add_builds(self, step: str, tests: list[Test]) -> dict[str, Job]:
        """Returns the job that builds each target."""
        builds: dict[str, Job] = {}
        for phase, stage in self._stages(step, tests):
            if targets := stage - builds.keys():
                self._builds.append(Job(phase, partial(self._execution.build, step, phase, targets), self._builds[-1:]))
                builds |= dict.fromkeys(targets, self._builds[-1])
        return builds

    def _stages(self, step: str, tests: list[Test]) -> list[tuple[str, set[str]]]:
        """The phase and targets of each build, in order."""
        targets = {target for test in tests for target in test.labels("builds")}
        if step != "tests":
            return [("compile product" if step in STATIC else f"compile {step}", targets)]
        if self._request.area:
            return [("compile tests", targets)]
        product = targets & {"programs", "penstock-broker"}
        # Tests that install the build read all of it, so they come last, with the GoogleTest programs.
        last = {target for test in tests if "gtest" in test.labels("filter") for target in test.labels("builds")}
        helpers = targets - last - {"installable", "all"}
        everything = targets | ({"all", "tools"} if self._request.full else {"all"})
        return [("compile product", product), ("compile tests", helpers), ("compile tests", everything)]

    def _test_job(self, step: str, test: Test, tests: list[Test]) -> Job:
        setups = [other for other in tests if other.values("FIXTURES_SETUP") & test.values("FIXTURES_REQUIRED")]
        return Job(
            test.name,
            partial(self._execution.test, step, test, setups),
            after=list(self._gates),
            slots=min(test.properties.get("PROCESSORS", 1), self.slots),
            locks=test.values("RESOURCE_LOCK"),
            priority=test.cost + (SLOW_SUITE_COST if step in INSTRUMENTED else 0),
        )
