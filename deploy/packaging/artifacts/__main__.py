"""Usage: python3 -m artifacts BUILD_DIR SYSROOT OUT_DIR KIND...

deploy/package validates the arguments. Each finished artifact replaces the file of the same name in OUT_DIR, and
SHA256SUMS is rewritten to cover all artifacts there.
"""

import os
import shutil
import sys
from collections.abc import Callable
from functools import partial
from pathlib import Path
from tempfile import TemporaryDirectory

from .bundle import Bundle, assemble, assemble_relay, make_tarball
from .image import RELAY, base_components, make_image, make_rootfs
from .language_packages import make_go_proxy, make_npm_packages, make_wheels
from .sbom import SBOM, debian_packages
from .tools import PackagingError, copy, sha256, write
from .updates import update_warnings

Builders = dict[str, Callable[[Bundle, Path, Path], None]]
BUILDERS: Builders = {
    "tarball": make_tarball,
    "wheel": make_wheels,
    "npm": make_npm_packages,
    "go": make_go_proxy,
    "rootfs": make_rootfs,
    "image": make_image,
}
RELAY_BUILDERS: Builders = {
    "relay-rootfs": partial(make_rootfs, image=RELAY),
    "relay-image": partial(make_image, image=RELAY),
}
SUFFIXES = (".deb", ".tar.gz", ".whl", ".tgz", ".tar", ".cdx.json")


def make_artifacts(build: Path, sysroot: Path, out: Path, kinds: list[str]) -> None:
    components = []
    with TemporaryDirectory(prefix="penstock-") as temporary:
        if BUILDERS.keys() & kinds:
            bundle = assemble(build, sysroot, Path(temporary))
            copy(bundle.directory / SBOM, out / f"{bundle.name}.cdx.json")
            run_builders(BUILDERS, kinds, bundle, out)
            components += bundle.components
            if "image" in kinds or "rootfs" in kinds:
                components += base_components(bundle)
        if RELAY_BUILDERS.keys() & kinds:
            bundle = assemble_relay(build, sysroot, Path(temporary, "relay"))
            run_builders(RELAY_BUILDERS, kinds, bundle, out)
            components += bundle.components + base_components(bundle)
    if components:
        for warning in update_warnings(sysroot, debian_packages(components)):
            print(f"deploy/package: warning: {warning}", file=sys.stderr)


def run_builders(builders: Builders, kinds: list[str], bundle: Bundle, out: Path) -> None:
    for kind in (kind for kind in builders if kind in kinds):
        work = bundle.directory.with_name(kind)
        finished = work / "finished"
        finished.mkdir(parents=True)
        builders[kind](bundle, work, finished)
        for file in sorted(finished.iterdir()):
            print(f"{file.stat().st_size / 1e6:5.2f} MB  {file.name}", flush=True)
            shutil.move(file, out / file.name)


def write_checksums(out: Path) -> None:
    files = sorted(file for file in out.glob("*penstock*") if file.name.endswith(SUFFIXES))
    write(out / "SHA256SUMS", "".join(f"{sha256(file)}  {file.name}\n" for file in files))


def main() -> None:
    build, sysroot, out = (Path(argument).resolve() for argument in sys.argv[1:4])
    os.umask(0o022)
    try:
        make_artifacts(build, sysroot, out, sys.argv[4:])
    finally:
        write_checksums(out)


if __name__ == "__main__":
    try:
        main()
    except (PackagingError, OSError) as error:
        sys.exit(f"deploy/package: {error}")
    except KeyboardInterrupt:
        sys.exit(130)
