#!/usr/bin/env python3
"""pages.py SOURCE_FOLDER BIN_FOLDER [PAGE...]: what the documentation tells its readers to type works.

The blocks marked `sh` of each page in docs/ are run in their order, by one shell, in an empty folder, with a broker of
their own and the worker of docs/worker.yaml, as the pages say. A command that fails ends the page and the test. Blocks
marked `console` show what a terminal looked like, and are not run."""
import os
import pathlib
import re
import shutil
import subprocess
import sys
import tempfile

SECONDS = 120


def blocks_of(page: pathlib.Path) -> str:
    return "\n".join(re.findall(r"^```sh\n(.*?)^```", page.read_text(), re.M | re.S))


def start_broker(bin_folder: pathlib.Path, folder: str) -> tuple[subprocess.Popen, str]:
    broker = subprocess.Popen(
        [bin_folder / "penstock-broker", "--data-dir", f"{folder}/data", "--grpc.address", "127.0.0.1:0", "--http.address", "127.0.0.1:0",
         "--backup.dir", f"{folder}/backups"],
        stderr=subprocess.PIPE, text=True)
    assert broker.stderr is not None
    said = ""
    for line in broker.stderr:
        said += line
        if ready := re.search(r"ready grpc=(\d+)", line):
            return broker, f"127.0.0.1:{ready.group(1)}"
    raise RuntimeError(f"the broker did not start:\n{said}")


def run(page: pathlib.Path, source: pathlib.Path, bin_folder: pathlib.Path) -> str:
    """What went wrong; empty: nothing."""
    with tempfile.TemporaryDirectory(prefix="penstock docs ") as folder:
        broker, address = start_broker(bin_folder, folder)
        work = pathlib.Path(folder, "work")
        (work / "docs").mkdir(parents=True)
        shutil.copy(source / "docs/worker.yaml", work / "docs")
        environment = {**os.environ, "PATH": f"{bin_folder}:{os.environ['PATH']}", "PENSTOCK_ENDPOINT": address, "PENSTOCK_BROKER": address}
        with open(f"{folder}/worker.log", "w", encoding="utf-8") as log:
            worker = subprocess.Popen([bin_folder / "penstock-worker", "--config", "docs/worker.yaml"], cwd=work, env=environment, stderr=log)
        try:
            done = subprocess.run(["bash", "-eo", "pipefail", "-c", "set -v\n" + blocks_of(page)], cwd=work, env=environment, timeout=SECONDS,
                                  stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, check=False)
            return "" if done.returncode == 0 else f"{page.name} ends with {done.returncode}:\n{done.stdout[-3000:]}"
        except subprocess.TimeoutExpired as late:
            said = late.stdout.decode(errors="replace") if late.stdout else ""
            return f"{page.name} takes longer than {SECONDS} s:\n{said[-3000:]}"
        finally:
            worker.terminate()
            worker.wait()
            broker.terminate()
            broker.communicate()


def main() -> int:
    source, bin_folder = (pathlib.Path(argument).resolve() for argument in sys.argv[1:3])
    pages = [pathlib.Path(name) for name in sys.argv[3:]] or sorted((source / "docs").glob("*.md"))
    problems = [problem for page in pages if blocks_of(page) and (problem := run(page, source, bin_folder))]
    print("\n".join(problems) or "what the pages tell to type works")
    return 1 if problems else 0


if __name__ == "__main__":
    sys.exit(main())
