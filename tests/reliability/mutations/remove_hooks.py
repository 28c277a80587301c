#!/usr/bin/env python3
"""remove_hooks.py BUILD_DIR [FILTER]: checks that mixed_simulation_test fails without any one of Lifecycle's hooks.

A hook is a call through which a state transition updates a feature. Lifecycle is compiled once more, with a switch
around each such call, and linked with what Ninja has built. FILTER selects hooks by file, line or name.
The two inline hooks of lifecycle.h have the mutations redrive_stuck_on_orphan and waiting_key_kept instead.
"""

import os
import re
import subprocess
import sys
import tempfile
from pathlib import Path

from mutate import ROOT
from mutate_replica import commands

PROGRAM = "mixed_simulation_test"
HOOKS = {
    "workflows and callbacks": r"workflows_->\w+|DeferEnd|ReportFailure|ReportDeletion",
    "stopped workflows": r"ClearStop|CountStop",
    "releases": r"releases::Count",
    "quarantine": r"quarantine::\w+",
    "result cache": r"result_cache::Entries\(context_, \*this\)\.\w+",
    "events": r"emitter_\.\w+|EmitEvent",
    "dead hooks": r"dead_hooks_\.(?:AddDeath|NoteFinalFailure)",
    "dead-letter routes": r"DeadLetter|admit_dead_letter_",
    "throttles and breakers": r"context_\.settle|RefundAttempt",
    "unique keys": r"(?:Release|Drop|Move|Pass|Retake)UniqueKey\w*",
    "output streams": r"streams_->\w+",
    "files": r"files_->(?:attachments\(\)\.\w+|Ended|Deleted|ReplaceInputs)",
    "schedule runs": r"context_\.schedule_runs\.(?:Ended|Redriven|Deleted)",
    "parked tasks": r"Unpark",
    "FIFO keys": r"ReleaseKey|MoveHold|context_\.state\.(?:Put|Remove)Hold",
}
CALL = re.compile(rf"(?<![\w:])({'|'.join(HOOKS.values())})\(")
SWITCH = """
#include <cstdlib>
static const int kRemovedHook = std::atoi(std::getenv("PENSTOCK_REMOVED_HOOK"));
#define HOOK(number, ...) (kRemovedHook == number ? decltype(__VA_ARGS__)() : __VA_ARGS__)
"""


def end_of_call(text: str, position: int) -> int:
    """The position after the parenthesis that closes the one before `position`."""
    depth = 1
    while depth:
        depth += {"(": 1, ")": -1}.get(text[position], 0)
        position += 1
    return position


def instrument() -> tuple[str, list[str]]:
    """Lifecycle's sources with a switch around each hook, and the hooks in the order of their numbers."""
    source = SWITCH
    hooks: list[str] = []
    for path in sorted((ROOT / "broker/core").rglob("*.cc")):
        text, copied = path.read_text(), 0
        if not re.search(r"^\S.* Lifecycle::\w+\(", text, re.M):
            continue
        for call in CALL.finditer(text):
            lines = text[: call.start()].split("\n")
            if not lines[-1].startswith(" "):  # a definition
                continue
            end = end_of_call(text, call.end())
            source += f"{text[copied : call.start()]}HOOK({len(hooks)}, {text[call.start() : end]})"
            hooks.append(f"{path.name}:{len(lines)} {call[1]}")
            copied = end
        source += text[copied:]
    for feature, pattern in HOOKS.items():
        if not any(re.search(pattern, hook) for hook in hooks):
            raise SystemExit(f"found no hook of {feature}; update HOOKS")
    return source, hooks


def build_program(build: Path, source: str, directory: Path) -> Path:
    compiler, link = commands(build, PROGRAM, "penstock_core")
    unit, compiled, program = directory / "lifecycle.cc", directory / "lifecycle.o", directory / PROGRAM
    unit.write_text(source)
    subprocess.run([*compiler, "-O1", "-g0", "-w", "-c", unit, "-o", compiled], cwd=build, check=True)
    # The first definition wins, so the libraries supply only the rest.
    link[link.index("-o") + 1] = program
    link.insert(1, compiled)
    subprocess.run([*link, "-Wl,--allow-multiple-definition"], cwd=build, check=True)
    return program


def failure(program: Path, removed: int) -> str | None:
    """The first test that fails without this hook. The limits end a run that loops."""
    limits = ["prlimit", "--core=0", f"--data={1 << 30}", "--cpu=120"]
    done = subprocess.run(
        [*limits, str(program), "--gtest_fail_fast", "--gtest_filter=-*.InCluster:*.TheSeed*"],
        env={"PATH": os.environ["PATH"], "PENSTOCK_REMOVED_HOOK": str(removed)},
        capture_output=True,
        errors="replace",
    )
    if done.returncode <= 0:
        return f"signal {-done.returncode}" if done.returncode else None
    found = re.search(r"^PENSTOCK_SEED=.*\n\w+|(?<=^\[  FAILED  \] )\S+", done.stdout, re.M)
    return " ".join(found[0].split()) if found else f"exit code {done.returncode}"


def main() -> str | None:
    source, hooks = instrument()
    selected = {number: hook for number, hook in enumerate(hooks) if re.search("".join(sys.argv[2:]), hook)}
    if not selected:
        return "no hook matches the filter"
    survivors = []
    with tempfile.TemporaryDirectory(prefix="penstock_hooks_") as directory:
        program = build_program(Path(sys.argv[1]), source, Path(directory))
        if failed := failure(program, -1):
            return f"the test fails with all hooks in place: {failed}"
        for number, hook in selected.items():
            failed = failure(program, number)
            print(f"{hook}: {failed or 'SURVIVED'}", flush=True)
            if not failed:
                survivors.append(hook)
    print(f"{len(selected) - len(survivors)} of {len(selected)} removals were detected")
    return f"no test needs these hooks: {', '.join(survivors)}" if survivors else None


if __name__ == "__main__":
    sys.exit(main())
