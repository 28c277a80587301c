"""Inspects ELF files without running them, so that they can be for another architecture."""

import re
from collections.abc import Iterable
from dataclasses import dataclass
from pathlib import Path

from .tools import PackagingError, run


@dataclass(frozen=True)
class Architecture:
    name: str  # as in Debian and OCI
    machine: str
    npm: str
    loader: str

    @property
    def triplet(self) -> str:
        return f"{self.machine}-linux-gnu"


ARCHITECTURES = {
    "X86-64": Architecture("amd64", "x86_64", "x64", "lib64/ld-linux-x86-64.so.2"),
    "AArch64": Architecture("arm64", "aarch64", "arm64", "lib/ld-linux-aarch64.so.1"),
}


def architecture_of(file: Path) -> Architecture:
    (machine,) = re.findall(r"Machine:.* (\S+)", run("readelf", "--file-header", file))
    if machine not in ARCHITECTURES:
        raise PackagingError(f"{file} is built for {machine}; expected {' or '.join(ARCHITECTURES)}.")
    return ARCHITECTURES[machine]


def needed_libraries(file: Path) -> list[str]:
    return re.findall(r"\(NEEDED\).*\[(.+)\]", run("readelf", "--dynamic", file))


def manylinux_version(files: Iterable[Path]) -> str:
    """The oldest manylinux platform, such as 2_36, whose glibc and libgcc_s can load the files."""
    versions = run("readelf", "--version-info", *files)
    glibc = max(map(int, re.findall(r"Name: GLIBC_2\.(\d+)", versions)))
    libgcc = max(map(int, re.findall(r"Name: GCC_(\d+)", versions)))
    # manylinux_2_35 guarantees GCC 12's libgcc_s, and manylinux_2_39 guarantees GCC 14's.
    return f"2_{max(glibc, 35 if libgcc <= 12 else 39)}"
