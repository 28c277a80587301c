"""guides_test.py find_package|FetchContent PREFIX DIRECTORY COMPILER: compiles and runs all C++ code of the manual.

A block with main() is a program. A template in guides/ must include every other block, as "PAGE/HEADING". The comments
"// prints TEXT" give a program's output. The headers in PREFIX must also have every name that the C++ guides mention.
"""

import os
import re
import shutil
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

from harness.launcher import BrokerProcess
from harness.paths import BUILD
from harness.waiting import LIMIT
from outside import SOURCE, Project, fetch_content, run

TEMPLATES = Path(__file__).parent / "guides"
PAGES = [SOURCE / "README.md", *sorted(SOURCE.glob("docs/**/*.md")), *sorted(SOURCE.glob("client/docs/*.md"))]
BLOCK = re.compile(r"^ *```(\S*)\n(.*?)^ *```", re.MULTILINE | re.DOTALL)
# Names from Abseil, the standard library, the system and CMake.
FOREIGN_NAMES = {
    *("Aborted", "AlreadyExists", "DeadlineExceeded", "FailedPrecondition", "InvalidArgument", "NotFound"),
    *("DataLoss", "OutOfRange", "PermissionDenied", "Unauthenticated", "Unimplemented"),
    *("CMAKE_PREFIX_PATH", "PENSTOCK_RELEASE", "PENSTOCK_RETIRING", "exec", "fork", "stdexcept", "thread_local"),
}


def read_snippets() -> dict[str, str]:
    snippets = {}
    for page in PAGES:
        text = page.read_text()
        for block in BLOCK.finditer(text):
            if block[1].lower() not in ("cpp", "c++"):
                continue
            before = text[: block.start()]
            heading = re.findall(r"^#+ (.*)", BLOCK.sub("", before), re.MULTILINE)[-1]
            name = page.stem + "/" + re.sub(r"\W+", "-", heading.lower())
            while name in snippets:
                name += "-next"
            snippets[name] = f'#line {len(before.splitlines()) + 2} "{page.relative_to(SOURCE)}"\n{block[2]}'
    return snippets


def identifiers(code: str) -> set[str]:
    return set(re.findall(r"\b[A-Za-z_]\w*", re.sub(r'R"\(.*?\)"|"[^"\n]*"|//.*|\b(?:std|absl)::\w+', " ", code)))


def missing_names(prefix: Path, snippets: dict[str, str]) -> Iterator[str]:
    headers = prefix / "include/penstock"
    # The compiler checks the names in snippets.
    known = FOREIGN_NAMES.union(*map(identifiers, [*snippets.values(), *map(Path.read_text, headers.rglob("*.h"))]))
    for targets in prefix.rglob("Penstock*Targets.cmake"):
        known.update(re.findall(r"add_library\(penstock::(\w+)", targets.read_text()))
    for page in PAGES:
        for code in re.findall(r"`([^`]+)`", BLOCK.sub("", page.read_text())):
            if not page.stem.startswith("cpp") and not re.match(r"(penstock|Client|Worker)::|client->", code):
                continue
            if code.endswith(".h") and not (headers / code).exists():
                yield f"{page.name}: {code}"
            elif not re.search(r"/|\w-\w", code):  # neither a path nor a package
                yield from (f"{page.name}: {name}" for name in sorted(identifiers(code) - known))


def write_programs(directory: Path, snippets: dict[str, str]) -> dict[str, list[str]]:
    """Returns the lines that each program must print."""
    programs = {file.name.removesuffix(".cc.in"): file.read_text() for file in TEMPLATES.glob("*.cc.in")}
    for name, code in snippets.items():
        (directory / name).parent.mkdir(exist_ok=True)
        (directory / name).write_text(code)
        include = f'#include "{name}"\n'
        if "int main(" in code:
            programs[name.replace("/", "-")] = include
        elif not any(include in source for source in programs.values()):
            sys.exit(f"no template in {TEMPLATES} has {include}")
    outputs = {}
    for program, source in programs.items():
        (directory / f"{program}.cc").write_text(source)
        included = "".join(snippets.get(name, "") for name in re.findall(r'#include "(.*)"', source))
        outputs[program] = re.findall(r"// prints (.*)", included)
    return outputs


def build_installed(project: Project, prefix: Path) -> None:
    (project.folder / "penstock.cmake").write_text("find_package(Penstock REQUIRED COMPONENTS test_broker)\n")
    project.configure(f"-DCMAKE_PREFIX_PATH={prefix}")
    project.build()


def build_fetched(project: Project, programs: list[str]) -> None:
    """Compiles the client and the worker. The test helpers come from the main build: they contain the broker."""
    (project.folder / "penstock.cmake").write_text(fetch_content(project.folder / "repository"))
    project.configure()
    project.build("penstock_client", "penstock_worker")
    build = project.folder / "build"
    for program in programs:
        # Ninja itself would build most of the broker first.
        command = run("ninja", "-t", "commands", "-s", f"CMakeFiles/{program}.dir/{program}.cc.o", cwd=build)
        run("sh", "-c", command, cwd=build, env=project.environment)
        project.link(program, BUILD)


def run_programs(directory: Path, prefix: Path, outputs: dict[str, list[str]]) -> None:
    options = ["--grpc.address", "127.0.0.1:0", "--http.address", "", "--web.address", ""]
    options += ["--disk.watermark", "0", "--disk.ballast", "0", "--data-dir", str(directory / "data")]
    broker = BrokerProcess(*options, log=directory / "broker.log", programs=prefix / "bin")
    try:
        environment = {name: value for name, value in os.environ.items() if not name.startswith("PENSTOCK_")}
        environment["PENSTOCK_ENDPOINT"] = f"127.0.0.1:{broker.grpc_port}"
        for program, expected in outputs.items():
            printed = subprocess.check_output(directory / "build" / program, env=environment, text=True, timeout=LIMIT)
            if printed.splitlines() != expected:
                sys.exit(f"{program} printed {printed!r} instead of {expected}")
    finally:
        broker.stop()


def main() -> None:
    method, prefix, directory, compiler = sys.argv[1], Path(sys.argv[2]), Path(sys.argv[3]), sys.argv[4]
    snippets = read_snippets()
    if missing := list(missing_names(prefix, snippets)):
        sys.exit("documented, but not in the installed headers:\n" + "\n".join(missing))
    shutil.rmtree(directory, ignore_errors=True)
    shutil.copytree(TEMPLATES, directory)
    outputs = write_programs(directory, snippets)
    if method == "FetchContent":
        build_fetched(Project(directory, compiler), list(outputs))
    else:
        build_installed(Project(directory, compiler), prefix)
    run_programs(directory, prefix, outputs)
    print(f"{method}: ran {len(snippets)} snippets in {len(outputs)} programs")


if __name__ == "__main__":
    main()
