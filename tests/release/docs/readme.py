#!/usr/bin/env python3
"""readme.py SOURCE_DIR BIN_DIR LANGUAGE: runs the README's example, the tutorial and the handler guide for
one language.

The pages run in one shell, in reading order, including their installation commands. <details> sections for other
languages are omitted. pages.py describes how blocks are run and compared."""

import re
import shlex
import subprocess
import sys
from pathlib import Path
from tempfile import TemporaryDirectory

from pages import Step, run_steps, steps_of

HANDLER_GUIDE_LANGUAGES = ("Python", "TypeScript")
ARTIFACTS = {"Python": "wheel", "TypeScript": "npm", "Go": "tarball,go"}


def blocks_for(page: Path, language: str) -> list[list[Step]]:
    text = page.read_text(encoding="utf-8")
    if f"<summary><b>{language}</b>" not in text:
        raise LookupError(f"{page} has no section for {language}")
    other_language = rf"<details[^>]*><summary><b>(?!{re.escape(language)}</b>).*?</details>"
    return steps_of(re.sub(other_language, "", text, flags=re.DOTALL))


def main() -> int:
    source, bin_dir, language = Path(sys.argv[1]).resolve(), Path(sys.argv[2]).resolve(), sys.argv[3]
    blocks = blocks_for(source / "docs/guides/tutorial.md", language)
    if language == "Python":
        # The first block builds Penstock and runs the tests.
        _, save_example, run_example = steps_of((source / "README.md").read_text(encoding="utf-8"))
        blocks = [*blocks, [Step("cd ..\n")], save_example, run_example, [Step("cd tutorial\n")]]
    if language in HANDLER_GUIDE_LANGUAGES:
        blocks += blocks_for(source / "docs/guides/handlers.md", language)
    steps = [step for block in blocks for step in block]
    with TemporaryDirectory(prefix="penstock-packages-") as packages:
        options = ["--build-dir", str(bin_dir.parent), "--only", ARTIFACTS[language], "--out", packages]
        subprocess.run([source / "deploy/package", *options], check=True)
        link = Step(f"ln -s {shlex.quote(packages)} packages\n")
        problems = run_steps(language, [link, *steps], source, bin_dir, installs=True)
    print("\n".join(problems) or f"{language}: {sum(bool(step.shown) for step in steps)} outputs match")
    return 1 if problems else 0


if __name__ == "__main__":
    sys.exit(main())
