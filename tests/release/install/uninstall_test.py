#!/usr/bin/env python3
"""uninstall_test.py BUILD_FOLDER FOLDER: what install_test.py installed goes away as deploy/README.md says, to the last file; and a component from a
folder of a checkout, which loses nothing else."""
import pathlib
import shutil
import sys

from outside import block, reader, run

build, folder = pathlib.Path(sys.argv[1]), pathlib.Path(sys.argv[2])
prefix = (folder / "pre fix").rename(folder / "first place")
reader(folder, build, block("deploy/README.md", "sh", "uninstall.cmake"))
left = [str(file) for file in prefix.rglob("*") if file.is_file() or "penstock" in file.name.lower()]
if left:
    sys.exit(f"left behind: {' '.join(left)}")

checkout = folder / "penstock"
(checkout / ".git/refs/tags").mkdir(parents=True)
run("cmake", "--install", build, "--prefix", checkout / "inst", "--component", "worker")
run("cmake", "-DCOMPONENT=worker", "-P", build / "uninstall.cmake")
left = [str(path.relative_to(checkout)) for path in sorted(checkout.rglob("*"))]
if left != [".git", ".git/refs", ".git/refs/tags"]:
    sys.exit(f"a checkout with an empty .git/refs/tags has {' '.join(left)} after a component was installed in it and removed")
shutil.rmtree(folder)
print("nothing is left")
