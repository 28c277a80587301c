"""warning_codes.py SOURCE_DIRECTORY: the manual lists every warning code, and exactly the broker's finding codes."""

import re
import sys
from pathlib import Path

CODE = r"[a-z]+(?:-[a-z]+)+"
LIBRARY_LISTS = ("client/typescript/src/warnings.ts",)
# The other libraries have no list, so their calls are searched.
LIBRARY_CALLS = ("client/python/src/penstock/**/*.py", "client/**/*.cc", "client/go/**/*.go")
CALL = rf'\b(?:warn|LogWarning|warning\.Log)\(\s*(?:[\w".]+,\s*)?"({CODE})"'
# A code is the first argument of Problem, Notice or a local `add`, or it follows a severity.
FINDING = r'(?:\b(?:Problem|Notice|add)\(|(?:kProblem|kNotice|_PROBLEM|_NOTICE|severity),)\s*"([a-z-]+)",'


def find(pattern: str, *paths: Path) -> set[str]:
    return {code for path in paths for code in re.findall(pattern, path.read_text(encoding="utf-8"))}


def check_warnings(root: Path) -> list[str]:
    documented = find(rf"\n\| `({CODE})` \|", root / "docs/reference/warnings.md")
    listed = {path: find(f"[\"']({CODE})[\"']", root / path) for path in LIBRARY_LISTS}
    listed |= {glob: find(CALL, *root.glob(glob)) for glob in LIBRARY_CALLS}
    problems = [f"{path} lists no codes" for path, codes in listed.items() if not codes]
    return problems + [f"warning {code} is not documented" for code in set().union(*listed.values()) - documented]


def check_findings(root: Path) -> list[str]:
    documented = find(r"\n\| `([a-z-]+)` \|", root / "docs/reference/findings.md")
    sources = [path for path in (root / "broker").rglob("*.cc") if "Findings" in path.read_text(encoding="utf-8")]
    reported = find(FINDING, *sources)
    problems = [f"finding {code} is not documented" for code in reported - documented]
    return problems + [f"the broker never reports the finding {code}" for code in documented - reported]


def main(root: Path) -> int:
    problems = check_warnings(root) + check_findings(root)
    print("\n".join(sorted(problems)))
    return 1 if problems else 0


if __name__ == "__main__":
    sys.exit(main(Path(sys.argv[1]).resolve()))
