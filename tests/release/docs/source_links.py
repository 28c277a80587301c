#!/usr/bin/env python3
"""source_links.py CHECKOUT: every page and anchor of the manual that a source file, alert or chart names exists."""

import subprocess
import sys
from pathlib import Path

from names_exist import headings_of

LINK = r"((client(/[a-z]+)?/docs|docs/[a-z]+)/[A-Za-z0-9_-]+|(docs|deploy)/README)\.md(#[a-z0-9_-]+)?"
# names_exist.py checks Markdown files. The compatibility probes are frozen.
EXCLUDED = (":!*.md", ":!tests/compat/probes")


def main() -> int:
    root = Path(sys.argv[1])
    command = ["git", "grep", "--no-color", "--no-column", "-InoE", LINK, "--", *EXCLUDED]
    matches = subprocess.check_output(command, cwd=root, text=True).splitlines()
    broken = []
    for match in matches:
        location, _, link = match.rpartition(":")
        page, _, anchor = link.partition("#")
        if not (root / page).is_file() or (anchor and anchor not in headings_of(root / page)):
            broken.append(f"{location}: {link} does not exist")
    print("\n".join(broken) or f"all {len(matches)} links exist")
    return 1 if broken else 0


if __name__ == "__main__":
    sys.exit(main())
