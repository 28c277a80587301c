"""warning_codes.py SOURCE_DIRECTORY: every warning code is documented, and those of the broker can be dismissed."""

import re
import sys
from pathlib import Path

CODE = r"[a-z]+(?:-[a-z]+)+"
BROKER_LIST = "broker/api/warnings/convert.cc"
LIBRARY_LISTS = ("client/go/internal/warning/warning.go", "client/typescript/src/warnings.ts")
# The other libraries have no list, so their calls are searched.
LIBRARY_CALLS = ("client/python/src/penstock/**/*.py", "client/**/*.cc", "worker/**/*.cc")
CALL = rf'\b(?:warn|warn_task|\w*Warn|LogWarning)\(\s*(?:"\w+",\s*)?"({CODE})"'


def main(root: Path) -> int:
    def find(pattern: str, path: str | Path) -> set[str]:
        return set(re.findall(pattern, (root / path).read_text(encoding="utf-8")))

    documented = find(rf"\n\| `({CODE})` \|", "docs/reference/warnings.md")
    listed = {path: find(f"[\"']({CODE})[\"']", path) for path in (BROKER_LIST, *LIBRARY_LISTS)}
    listed |= {glob: {code for path in root.glob(glob) for code in find(CALL, path)} for glob in LIBRARY_CALLS}
    problems = [f"{path} lists no codes" for path, codes in listed.items() if not codes]
    problems += [f"{code} is not documented" for code in set().union(*listed.values()) - documented]
    for path in (root / "broker").rglob("*.cc"):
        raised = find(rf'(?:\bRaise\([^;"]*|Code(?:\[\])? = )"({CODE})"', path)
        problems += [f"{code} is missing from {BROKER_LIST}" for code in raised - listed[BROKER_LIST]]
    print("\n".join(sorted(problems)))
    return 1 if problems else 0


if __name__ == "__main__":
    sys.exit(main(Path(sys.argv[1]).resolve()))
