"""Reports the product's line coverage per directory, from the counters of GCC's --coverage."""

import json
import os
import shlex
import subprocess
from collections import defaultdict
from pathlib import Path

PRODUCT = ("broker/", "client/", "common/", "worker/")


def reset(build: Path) -> None:
    for counters in build.rglob("*.gcda"):
        counters.unlink()


def report(root: Path, build: Path) -> None:
    lines = _read_lines(root, build)
    directories: dict[str, list[bool]] = defaultdict(list)
    for (file, _), covered in lines.items():
        directories[os.path.dirname(file)].append(covered)
    print(f"\n{'Line coverage':40}{'covered':>8}{'lines':>8}")
    for name, flags in [*sorted(directories.items()), ("total", list(lines.values()))]:
        print(f"{name:40}{sum(flags):8}{len(flags):8}{sum(flags) / max(len(flags), 1):8.1%}")
    listing = root / "build/logs/uncovered.txt"
    listing.write_text("".join(f"{file}:{number}\n" for file, number in sorted(lines) if not lines[file, number]))
    print(f"Uncovered lines are listed in {listing.relative_to(root)}.")


def _read_lines(root: Path, build: Path) -> dict[tuple[str, int], bool]:
    """Whether each compiled line ran in any translation unit."""
    lines: dict[tuple[str, int], bool] = defaultdict(bool)
    for entry in json.loads((build / "compile_commands.json").read_text()):
        words = shlex.split(entry["command"])
        output = build / words[words.index("-o") + 1]
        if output.suffix != ".o" or not output.exists():
            continue
        gcov = subprocess.run(["gcov", "--json-format", "--stdout", output], cwd=build, capture_output=True, text=True)
        if gcov.returncode != 0:
            raise SystemExit(f"gcov failed for {output}: {gcov.stderr}")
        for source in json.loads(gcov.stdout)["files"]:
            file = os.path.relpath(build / source["file"], root)
            if file.startswith(PRODUCT):
                for line in source["lines"]:
                    lines[file, line["line_number"]] |= line["count"] > 0
    return lines
