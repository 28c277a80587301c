"""Builds two wheels, two npm packages and the Go module.

penstock-queue is the library, and penstock-queue-bin has the programs. Neither depends on the other.
They are unpublished, so an installer would fetch someone else's package of that name.
"""

import json
import shutil
import sys
from pathlib import Path

from .bundle import PROGRAMS, SUMMARY, Bundle
from .elf import manylinux_version
from .sbom import NOTICES, SBOM
from .tools import SOURCE, copy, run, tar, write


def make_wheels(bundle: Bundle, work: Path, out: Path) -> None:
    run(sys.executable, "-m", "venv", work / "tools")
    python = work / "tools/bin/python"
    run(python, "-m", "pip", "install", "wheel~=0.48")
    run(python, "-m", "pip", "wheel", "--no-deps", "--wheel-dir", out, _copy_library("python", work))

    tree = work / "programs"
    shutil.copytree(bundle.directory, tree / "penstock_bin")
    copy(Path(__file__).with_name("wheel_launcher.py"), tree / "penstock_bin/__init__.py")
    info = tree / f"penstock_queue_bin-{bundle.version}.dist-info"
    copy(bundle.directory / "LICENSE", info / "licenses/LICENSE")
    copy(bundle.directory / SBOM, info / "sboms/penstock.cdx.json")
    write(
        info / "METADATA",
        f"Metadata-Version: 2.1\nName: penstock-queue-bin\nVersion: {bundle.version}\nSummary: {SUMMARY}\n"
        f"License: Apache-2.0; for bundled libraries, see penstock_bin/{NOTICES}\n"
        f"Description-Content-Type: text/markdown\n\n{(bundle.directory / 'README.md').read_text(encoding='utf-8')}",
    )
    tag = f"py3-none-manylinux_{manylinux_version(bundle.binaries)}_{bundle.sysroot.architecture.machine}"
    write(info / "WHEEL", f"Wheel-Version: 1.0\nGenerator: penstock\nRoot-Is-Purelib: false\nTag: {tag}\n")
    scripts = "".join(f"{program} = penstock_bin:{program.replace('-', '_')}\n" for program in PROGRAMS)
    write(info / "entry_points.txt", f"[console_scripts]\n{scripts}")
    run(python, "-m", "wheel", "pack", "--dest-dir", out, tree)


def make_npm_packages(bundle: Bundle, work: Path, out: Path) -> None:
    library = _copy_library("typescript", work)
    run("npm", "ci", "--ignore-scripts", "--omit=dev", "--no-audit", "--no-fund", "--prefer-offline", cwd=library)
    run("npm", "run", "package", cwd=library)
    shutil.move(library / f"build/penstock-queue-{bundle.version}.tgz", out)

    tree = work / "programs"
    shutil.copytree(bundle.directory, tree)
    cpu = bundle.sysroot.architecture.npm
    manifest = {
        "name": "penstock-queue-bin",
        "version": bundle.version,
        "description": SUMMARY,
        "license": "Apache-2.0",
        "os": ["linux"],
        "cpu": [cpu],
        "libc": ["glibc"],
        # npm links directly to the executables, so no wrapper has to forward signals and exit codes.
        "bin": {program: f"bin/{program}" for program in PROGRAMS},
        "preferUnplugged": True,
    }
    write(tree / "package.json", json.dumps(manifest, indent=2) + "\n")
    run("npm", "pack", cwd=tree)
    name = f"penstock-queue-bin-{bundle.version}"
    shutil.move(tree / f"{name}.tgz", out / f"{name}-linux-{cpu}.tgz")


def make_go_proxy(bundle: Bundle, work: Path, out: Path) -> None:
    run(SOURCE / "client/go/package", work / "goproxy")
    tar("-cf", out / f"penstock-{bundle.version}.goproxy.tar", "-C", work, "goproxy")


def _copy_library(language: str, work: Path) -> Path:
    """Copies a library's sources, because its build writes generated files beside them."""
    leftovers = shutil.ignore_patterns(".*", "build", "dist", "gen", "node_modules", "*.egg-info", "__pycache__")
    for directory in ("proto", f"client/{language}"):
        shutil.copytree(SOURCE / directory, work / directory, ignore=leftovers)
    for file in ("CMakeLists.txt", "LICENSE"):
        copy(SOURCE / file, work / file)
    return work / "client" / language
