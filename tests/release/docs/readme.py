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
PACKAGE_COMMAND = re.compile(r"deploy/package --build-dir build/dev --only (\S+)\n")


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
        blocks = [*blocks, [Step("cd ../..\n")], save_example, run_example, [Step("cd build/tutorial\n")]]
    if language in HANDLER_GUIDE_LANGUAGES:
        blocks += blocks_for(source / "docs/guides/handlers.md", language)
    steps = [step for block in blocks for step in block]
    # The first command runs outside the shell, so that it packages the build under test without changing the checkout.
    (kinds,) = PACKAGE_COMMAND.findall(steps[0].typed)
    steps[0].typed = PACKAGE_COMMAND.sub("", steps[0].typed)
    with TemporaryDirectory(prefix="penstock-packages-") as packages:
        options = ["--build-dir", str(bin_dir.parent), "--only", kinds, "--out", packages]
        subprocess.run([source / "deploy/package", *options], check=True)
        link = Step(f"ln -s {shlex.quote(packages)} build/packages\n")
        problems = run_steps(language, [link, *steps], source, bin_dir, installs=True)
    print("\n".join(problems) or f"{language}: {sum(bool(step.shown) for step in steps)} outputs match")
    return 1 if problems else 0


if __name__ == "__main__":
    sys.exit(main())
