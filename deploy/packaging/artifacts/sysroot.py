"""The Debian system whose libraries the programs were linked with."""

import re
import shlex
from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from pathlib import Path
from urllib.parse import quote

from .elf import Architecture, needed_libraries
from .sbom import Component
from .tools import PackagingError, run


@dataclass(frozen=True)
class Sysroot:
    root: Path
    architecture: Architecture

    def libraries_of(self, files: Iterable[Path], replacements: Mapping[str, Path]) -> dict[str, Path]:
        """The direct and indirect shared libraries of the files, by soname. Replacements take precedence."""
        found: dict[str, Path] = {}
        pending = list(files)
        while pending:
            for name in needed_libraries(pending.pop()):
                if name not in found:
                    found[name] = replacements.get(name) or self.library(name)
                    pending.append(found[name])
        return found

    def library(self, name: str) -> Path:
        directories = [self.root / prefix / self.architecture.triplet for prefix in ("usr/lib", "lib")]
        for directory in directories:
            if (directory / name).exists():
                return directory / name
        raise PackagingError(f"cannot find {name} in {directories[0]}. Install its package, or set --sysroot.")

    def packages_of(self, libraries: Iterable[str]) -> set[str]:
        # A single pattern, because dpkg-query scans all installed files for each one.
        directory = f"/{self.architecture.triplet}/"
        files = self._query("--search", f"*{directory}*.so*")
        owners = {name: package for package, name in re.findall(rf"^(\S+): \S*{directory}(.+)", files, re.MULTILINE)}
        try:
            return {owners[name] for name in libraries}
        except KeyError as name:
            raise PackagingError(f"no Debian package contains {name}, so its license is unknown.") from None

    def components(self, packages: Iterable[str]) -> list[Component]:
        words = shlex.split((self.root / "usr/lib/os-release").read_text(encoding="utf-8"), comments=True)
        release = dict(word.split("=", 1) for word in words)
        distro = f"{release['ID']}-{release.get('VERSION_ID', 'unstable')}"
        fields = "${Package} ${Version} ${Architecture} ${source:Package} ${source:Version}\n"
        components = []
        for line in self._query("--show", "--showformat", fields, *packages).splitlines():
            name, version, architecture, source, source_version = line.split()
            # Vulnerability scanners look up advisories by distribution and source package.
            qualifiers = f"arch={architecture}&distro={distro}&upstream={quote(source)}"
            components.append(
                Component(
                    name=name,
                    version=version,
                    project=source,
                    purl=f"pkg:deb/{release['ID']}/{quote(name)}@{quote(version, safe=':')}?{qualifiers}",
                    source_url=f"https://snapshot.debian.org/package/{quote(source)}/{quote(source_version)}/",
                    license_file=self.root / "usr/share/doc" / name / "copyright",
                    debian_package=f"{name}:{architecture}",
                )
            )
        return components

    def status(self, packages: Iterable[str]) -> str:
        """The packages' entries in dpkg's database."""
        return self._query("--status", *packages)

    def _query(self, *arguments: str) -> str:
        return run("dpkg-query", f"--admindir={self.root / 'var/lib/dpkg'}", *arguments)
