"""The compiler's C++ runtime, which is newer than that of the systems that run the artifacts."""

import re
from pathlib import Path

from .sbom import Component
from .tools import SOURCE, PackagingError, run

LIBSTDCXX = "libstdc++.so.6"


def cxx_runtime(cmake_cache: str) -> tuple[Path, Component]:
    """The libstdc++ that a build was linked with."""
    (compiler,) = re.findall(r"^CMAKE_CXX_COMPILER:\w+=(.+)", cmake_cache, re.MULTILINE)
    file = Path(run(compiler, "-print-file-name=libstdc++.so").strip())
    if not file.is_file():
        raise PackagingError(f"{compiler} has no shared libstdc++. Build with a GCC that has one.")
    version = run(compiler, "-dumpfullversion").strip()
    return file, Component(
        name="libstdc++",
        version=version,
        project="gcc",
        purl=f"pkg:generic/libstdc%2B%2B@{version}",
        source_url=f"https://ftp.gnu.org/gnu/gcc/gcc-{version}/gcc-{version}.tar.xz",
        license_file=SOURCE / "deploy/packaging/licenses/libstdc++.txt",
    )
