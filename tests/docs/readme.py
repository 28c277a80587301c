#!/usr/bin/env python3
"""readme.py SOURCE_FOLDER BIN_FOLDER LANGUAGE: what README.md tells users of a language to type works, and prints what it says.

The `sh` blocks below the summary that begins with the language run in a shell of their own, in the checkout, with a broker of
their own. What a comment at the end of a line says it prints has to be printed."""
import os
import pathlib
import re
import subprocess
import sys

SECONDS = 240


def main() -> int:
    source, bin_folder, language = pathlib.Path(sys.argv[1]).resolve(), pathlib.Path(sys.argv[2]).resolve(), sys.argv[3]
    page = (source / "README.md").read_text(encoding="utf-8")
    found = re.search(rf"<summary><b>{re.escape(language)}\b.*?</details>", page, re.S)
    if found is None:
        print(f"README.md has nothing for {language}")
        return 1
    script = "\n".join(re.findall(r"^```sh\n(.*?)^```", found.group(), re.M | re.S))
    promised = re.findall(r"(?://|#) +(sent to \S+|HELLO)", script)
    with subprocess.Popen([bin_folder / "penstock-broker", "--dev", "--until-input-ends"], stdin=subprocess.PIPE, stdout=subprocess.PIPE,
                          text=True) as broker:
        assert broker.stdout is not None and broker.stdin is not None
        endpoint = broker.stdout.readline().strip().removeprefix("PENSTOCK_ENDPOINT=")
        environment = {**os.environ, "PATH": f"{bin_folder}:{os.environ['PATH']}", "PENSTOCK_ENDPOINT": endpoint, "PENSTOCK_BROKER": endpoint}
        done = subprocess.run(["bash", "-eo", "pipefail", "-c", script], cwd=source, env=environment, timeout=SECONDS, check=False,
                              stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)
        broker.stdin.close()
    missing = [each for each in promised if each not in done.stdout]
    if done.returncode != 0 or missing or not promised:
        print(f"{language} in README.md: exit code {done.returncode}, not printed: {missing}\n{done.stdout[-3000:]}")
        return 1
    print(f"what README.md says for {language} works")
    return 0


if __name__ == "__main__":
    sys.exit(main())
