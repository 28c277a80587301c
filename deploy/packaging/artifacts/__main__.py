"""Usage: python3 -m artifacts BUILD_DIR SYSROOT OUT_DIR KIND...

deploy/package validates the arguments. Each finished artifact replaces the file of the same name in OUT_DIR, and
SHA256SUMS is rewritten to cover all artifacts there.
"""

import os
import shutil
import sys
from pathlib import Path
from tempfile import TemporaryDirectory

from .bundle import assemble, make_tarball
from .image import make_image, make_rootfs
from .language_packages import make_npm_packages, make_wheels
from .sbom import SBOM
from .tools import PackagingError, copy, sha256, write

BUILDERS = {
    "tarball": make_tarball,
    "wheel": make_wheels,
    "npm": make_npm_packages,
    "rootfs": make_rootfs,
    "image": make_image,
}
SUFFIXES = (".deb", ".tar.gz", ".whl", ".tgz", ".tar", ".cdx.json")


def make_artifacts(build: Path, sysroot: Path, out: Path, kinds: list[str]) -> None:
    with TemporaryDirectory(prefix="penstock-") as temporary:
        bundle = assemble(build, sysroot, Path(temporary))
        copy(bundle.directory / SBOM, out / f"{bundle.name}.cdx.json")
        for kind in kinds:
            work = Path(temporary, kind)
            finished = work / "finished"
            finished.mkdir(parents=True)
            BUILDERS[kind](bundle, work, finished)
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
        if kinds := [kind for kind in BUILDERS if kind in sys.argv[4:]]:
            make_artifacts(build, sysroot, out, kinds)
    finally:
        write_checksums(out)


if __name__ == "__main__":
    try:
        main()
    except (PackagingError, OSError) as error:
        sys.exit(f"deploy/package: {error}")
    except KeyboardInterrupt:
        sys.exit(130)
