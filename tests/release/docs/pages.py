#!/usr/bin/env python3
"""pages.py SOURCE_FOLDER BIN_FOLDER [PAGE...]: runs the examples in the manual and compares their output.

Each page in docs/ runs in its own shell in an empty directory, after the block in docs/README.md that starts a broker and a worker.
The manual's ports are replaced with free ones. Any failing command or warning fails the page.

    an `sh` block                       is run; a line that ends in `# prints TEXT` must print exactly that
    a `console` block                   has commands after `$ `, each optionally followed by its output
    a `console` block without `$ `      shows part of the previous block's output
    code with a file name comment       is saved under that name, if the comment is its first line

`...` matches any output. Ids, times and host names may differ (VARYING). NOT_TYPED and OPTIONAL_PROGRAMS list the commands that are omitted.
readme.py runs the LIBRARY_PAGES, which need a language's toolchain."""
import concurrent.futures
import contextlib
import dataclasses
import os
import pathlib
import re
import shlex
import shutil
import signal
import subprocess
import sys
import tempfile

from harness.ports import reserved_port

# Only ends a page that hangs.
SECONDS = 120
INSTALL_SECONDS = 800
# The pages mostly wait.
PAGES_AT_ONCE = 3
PORTS = ("7420", "7421", "7423", "7430", "7520")
LIBRARY_PAGES = ("tutorial.md", "handlers.md")

# For a page, how the commands begin that are left out, and why.
NOT_TYPED = {
    "api.md": {"sudo apt install": "needs root; deploy/test installs these packages"},
    "cluster-machines.md": {("deploy/", "export ", "penstock "): "needs several machines; cluster_machines does it"},
    "kubernetes.md": {("kubectl ", "helm ", "umask ", "openssl "): "needs Kubernetes; helm_install does it"},
    "keycloak.md": {("kcadm.sh ", "export ", "python "): "needs Keycloak; oidc_keycloak does it"},
    "docker.md": {("cd ", "docker ", "task=$(docker "): "needs Docker; artifacts_image and monitoring_compose run the image with runc"},
    "backups.md": {"sudo ": "needs root and systemd"},
    "disaster-recovery.md": {("sudo ", "penstock "): "needs S3; cluster_offsite_s3 does it"},
    "cluster.md": {("deploy/", "export ", "penstock "): "needs ports of its own; cluster_run_book and cluster_faults do it"},
    "partitions.md": {("deploy/", "export ", "penstock "): "needs ports of its own; cluster_partitions does it"},
    "performance.md": {"tests/bench/": "measurements of many minutes"},
    "reliability.md": {"deploy/test": "starts other tests"},
}
# A command with one of these programs is left out where that is missing, and the test says so: a fresh Debian has none of them.
OPTIONAL_PROGRAMS = ("grpcurl", "jq", "curl", "sqlite3")

DURATION = r"\b[\d.]+(?:[nuµm]?s|m|h|d)(?: [\d.]+(?:m?s|m|h))*\b"
VARYING = {
    r"\b\d[0-9a-z]{12}\b": "TASK",
    r"\b[0-9a-f]{32}\b": "INSTANCE",
    r"\d{4}-\d\d-\d\dT[\d:.]+Z": "TIME",
    rf"\bnow\b|{DURATION}(?: ago)?": "DURATION",
    r"(?<=penstock-worker@)\S+": "MACHINE",
}

# The manual starts its programs with their default addresses.
BEFORE_START = """
export PENSTOCK_ENDPOINT=127.0.0.1:7420 PENSTOCK_BROKER=127.0.0.1:7420
export PENSTOCK_GRPC__ADDRESS=127.0.0.1:7420 PENSTOCK_HTTP__ADDRESS=127.0.0.1:7421 PENSTOCK_WEB__ADDRESS=127.0.0.1:7423
"""
AFTER_START = """
unset PENSTOCK_GRPC__ADDRESS PENSTOCK_HTTP__ADDRESS PENSTOCK_WEB__ADDRESS
until [ -n "$(penstock worker list -o name 2> /dev/null)" ]; do kill -0 %1; kill -0 %2; sleep 0.05; done
"""


@dataclasses.dataclass
class Step:
    typed: str
    shown: str = ""


def steps_of(markdown: str) -> list[list[Step]]:
    """The steps of each block."""
    blocks: list[list[Step]] = []
    for kind, text in re.findall(r"^```(\w+)\n(.*?)^```", markdown, re.M | re.S):
        if kind not in ("sh", "console"):
            if name := re.match(r"(?:#|//) (\w+\.\w+)\n", text):
                blocks.append([Step(f"cat > {name[1]} <<'END_OF_FILE'\n{text}END_OF_FILE\n")])
        elif kind == "sh":
            parts = re.split(r"^(.*# prints .*\n)", text, flags=re.M)
            blocks.append([Step(part, part.partition("# prints ")[2]) for part in parts if part])
        elif text.startswith("$ "):
            commands = re.findall(r"^\$ ((?:.*\\\n)*.*\n)((?:(?!\$ ).*\n)*)", text, re.M)
            blocks.append([Step(typed, shown) for typed, shown in commands])
        else:
            blocks[-1][-1].shown = f"... {text} ..."
    return blocks


def without_left_out(page: pathlib.Path, steps: list[Step]) -> list[Step]:
    for beginning in NOT_TYPED.get(page.name, {}):
        rest = [step for step in steps if not step.typed.startswith(beginning)]
        if len(rest) == len(steps):
            raise LookupError(f"{page.name} has no command that begins with {beginning!r}: take it out of NOT_TYPED")
        steps = rest
    for program in OPTIONAL_PROGRAMS:
        rest = [step for step in steps if shutil.which(program) or not re.search(rf"\b{program} ", step.typed)]
        if len(rest) < len(steps):
            print(f"SKIPPED: {page.name}/{program}: needs {program}\n", end="")
        steps = rest
    return steps


def fits(shown: str, printed: str) -> bool:
    def steady(text: str) -> str:
        for pattern, name in VARYING.items():
            text = re.sub(pattern, name, text)
        return " ".join(text.split())

    pattern = ".*".join(re.escape(steady(part)) for part in shown.split("..."))
    return re.fullmatch(pattern, steady(printed)) is not None


def run_shell(script: str, work: pathlib.Path, installs: bool) -> str:
    """What went wrong; empty: nothing. Ends all that the script has started."""
    hidden = r"PENSTOCK_.*" if installs else r"PENSTOCK_.*|.*_proxy"  # Package managers may need the proxy.
    environment = {name: value for name, value in os.environ.items() if not re.fullmatch(hidden, name, re.I)}
    seconds = INSTALL_SECONDS if installs else SECONDS
    environment.update(TMPDIR=str(work.parent), LC_ALL="C.UTF-8")
    log = work.parent / "log"
    with log.open("wb") as output:
        shell = subprocess.Popen(["bash", "-eo", "pipefail", "-c", "set -v\n" + script], cwd=work, start_new_session=True,
                                 env=environment, stdin=subprocess.DEVNULL, stdout=output, stderr=output)
    try:
        problem = f"ends with {shell.returncode}" if shell.wait(seconds) != 0 else ""
    except subprocess.TimeoutExpired:
        problem = f"takes longer than {seconds} s"
    finally:
        with contextlib.suppress(ProcessLookupError):
            os.killpg(shell.pid, signal.SIGKILL)
        shell.wait()
    return problem and f"{problem}:\n{log.read_text(errors='replace')[-3000:]}"


def run(page: pathlib.Path, source: pathlib.Path, bin_folder: pathlib.Path) -> list[str]:
    """What went wrong."""
    start = steps_of((source / "docs/README.md").read_text(encoding="utf-8"))[0]
    blocks = steps_of(page.read_text(encoding="utf-8"))
    steps = without_left_out(page, [step for block in blocks if block != start for step in block])
    if not steps:
        return []
    if any("penstock-relay " in step.typed for step in steps) and not (bin_folder / "penstock-relay").exists():
        print(f"SKIPPED: {page.name}: needs penstock-relay\n", end="")
        return []
    return run_steps(page.name, [*start, Step(AFTER_START), *steps], source, bin_folder)


def run_steps(title: str, steps: list[Step], source: pathlib.Path, bin_folder: pathlib.Path, installs: bool = False) -> list[str]:
    """Runs the steps in one shell and returns the failures. Set `installs` if they download packages."""
    steps = [Step(BEFORE_START), *steps]
    with contextlib.ExitStack() as stack:
        folder = pathlib.Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="penstock docs ", ignore_cleanup_errors=True)))
        work = folder / "work"
        (work / "build/dev").mkdir(parents=True)
        (work / "build/dev/bin").symlink_to(bin_folder)
        for name in ("client", "docs", "proto"):
            (work / name).symlink_to(source / name)
        ports = {port: str(stack.enter_context(reserved_port())) for port in PORTS}
        outputs = shlex.quote(str(folder))
        script = "".join(f"{{ {step.typed}}} > {outputs}/{number}.out\n" if step.shown else step.typed for number, step in enumerate(steps))
        if problem := run_shell(re.sub(rf"(?<=:)({'|'.join(PORTS)})\b", lambda port: ports[port[0]], script), work, installs):
            return [f"{title} {problem}"]
        logs = "\n".join(path.read_text(errors="replace") for path in (folder / "log", *work.glob("*.log")))
        if warnings := re.findall(r"^.*\[warning [\w-]+\].*", logs, re.M):
            return [f"{title} causes a warning: {warning}" for warning in warnings]
        printed = {number: (folder / f"{number}.out").read_text(errors="replace") for number, step in enumerate(steps) if step.shown}
    return [f"{title}:\n{steps[number].typed}-- prints:\n{text}\n-- and the page shows:\n{steps[number].shown}"
            for number, text in printed.items() if not fits(steps[number].shown, text)]


def main() -> int:
    source, bin_folder = (pathlib.Path(argument).resolve() for argument in sys.argv[1:3])
    manual = sorted(page for page in (source / "docs").rglob("*.md") if page.name not in LIBRARY_PAGES)
    pages = [pathlib.Path(name) for name in sys.argv[3:]] or manual
    with concurrent.futures.ThreadPoolExecutor(PAGES_AT_ONCE) as pool:
        problems = [problem for found in pool.map(lambda page: run(page, source, bin_folder), pages) for problem in found]
    print("\n".join(problems) or "what the pages tell to type works")
    return 1 if problems else 0


if __name__ == "__main__":
    sys.exit(main())
