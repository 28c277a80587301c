"""Assembles the relocatable directory that the tarball, the wheel, the npm package and the image contain."""

import json
import re
from collections.abc import Iterable
from dataclasses import dataclass
from pathlib import Path

from .elf import architecture_of
from .runtime import LIBSTDCXX, cxx_runtime
from .sbom import Component, write_notices, write_sbom
from .sysroot import Sysroot
from .tools import SOURCE, PackagingError, copy, run, tar, write

PROGRAMS = ("penstock", "penstock-broker", "penstock-worker")
SUMMARY = "The broker, worker and CLI of Penstock, a distributed task queue"
PLUGINS = "lib/penstock/plugins"
# Only deploy/demo runs this program, so it stays out of PATH.
INSTALLED_AS = {"bin/report_demo": "lib/penstock/report_demo"}
HEADER_ONLY_PACKAGES = ("libcli11-dev", "nlohmann-json3-dev")
# glibc must match the host's loader, and it loads libgcc_s itself to unwind threads.
HOST_LIBRARY = re.compile(r"ld-linux|lib(c|m|dl|rt|pthread|resolv|gcc_s)\.so")


@dataclass(frozen=True)
class Bundle:
    directory: Path
    version: str
    sysroot: Sysroot
    binaries: list[Path]
    host_libraries: list[str]
    components: list[Component]

    @property
    def name(self) -> str:
        return self.directory.name


def assemble(build: Path, root: Path, work: Path) -> Bundle:
    # The plug-in directory is in the search path so that a configuration can name a plug-in without its location.
    search_paths = {f"bin/{program}": f"$ORIGIN/../lib:$ORIGIN/../{PLUGINS}" for program in PROGRAMS}
    search_paths[f"{PLUGINS}/penstock-report.so"] = "$ORIGIN/../.."
    search_paths["bin/report_demo"] = "$ORIGIN/.."
    _require_built(build, search_paths)
    bundle = _collect(build, root, work, search_paths, [_dashboard_library(build / "broker/dashboard")])
    _copy_documents(bundle.directory)
    return bundle


def assemble_relay(build: Path, root: Path, work: Path) -> Bundle:
    """A separate bundle, so that no other artifact has the relay's libraries."""
    search_paths = {"bin/penstock-relay": "$ORIGIN/../lib"}
    _require_built(build, search_paths)
    bundle = _collect(build, root, work, search_paths, [])
    copy(SOURCE / "deploy/relay.yaml", bundle.directory / "share/penstock/relay.yaml")
    # libmariadb loads authentication methods, including MySQL's default, from the image's MARIADB_PLUGIN_DIR.
    for plugin in bundle.sysroot.library("libmariadb3/plugin").iterdir():
        run("patchelf", "--set-rpath", "$ORIGIN/..", copy(plugin, bundle.directory / "lib/mariadb" / plugin.name))
    return bundle


def _require_built(build: Path, names: Iterable[str]) -> None:
    for name in names:
        if not (build / name).is_file():
            raise PackagingError(f"{build / name} is missing. Finish the build and try again.")


def _collect(build: Path, root: Path, work: Path, search_paths: dict[str, str], embedded: list[Component]) -> Bundle:
    """Copies binaries with their libraries and licenses."""
    cache = (build / "CMakeCache.txt").read_text(encoding="utf-8")
    (version,) = re.findall(r"^CMAKE_PROJECT_VERSION:STATIC=(.+)", cache, re.MULTILINE)
    sysroot = Sysroot(root, architecture_of(build / next(iter(search_paths))))
    directory = work / f"penstock-{version}-linux-{sysroot.architecture.name}"

    binaries = []
    for name, search_path in search_paths.items():
        binaries.append(copy(build / name, directory / INSTALLED_AS.get(name, name), 0o755))
        # The symbol table stays, because the programs symbolize their own profiles and stack traces.
        run(f"{sysroot.architecture.triplet}-strip", "--strip-debug", binaries[-1])
        run("patchelf", "--set-rpath", search_path, binaries[-1])
    runtime_file, runtime = cxx_runtime(cache)
    libraries = sysroot.libraries_of(binaries, {LIBSTDCXX: runtime_file})
    bundled = [name for name in libraries if not HOST_LIBRARY.match(name)]
    for name in bundled:
        binaries.append(copy(libraries[name], directory / "lib" / name))
        if name == LIBSTDCXX:
            run(f"{sysroot.architecture.triplet}-strip", "--strip-unneeded", binaries[-1])
        run("patchelf", "--set-rpath", "$ORIGIN", binaries[-1])

    packages = sysroot.packages_of(set(bundled) - {LIBSTDCXX})
    components = [*sysroot.components([*packages, *HEADER_ONLY_PACKAGES]), runtime, *embedded]
    write_notices(directory, components)
    write_sbom(directory, "application", version, components)
    copy(SOURCE / "LICENSE", directory / "LICENSE")
    return Bundle(directory, version, sysroot, binaries, sorted(libraries.keys() - bundled), components)


def make_tarball(bundle: Bundle, work: Path, out: Path) -> None:
    tar("-czf", out / f"{bundle.name}.tar.gz", "-C", bundle.directory.parent, bundle.name)


def _dashboard_library(dashboard: Path) -> Component:
    if not (dashboard / "files/app.js").is_file():
        raise PackagingError(
            "the broker was built without its dashboard, which needs Node.js and the npm registry. "
            f"Delete {dashboard / 'built'} and build again."
        )
    package = dashboard / "copy/node_modules/preact"
    version = json.loads((package / "package.json").read_bytes())["version"]
    url = f"https://registry.npmjs.org/preact/-/preact-{version}.tgz"
    return Component("preact", version, "preact", f"pkg:npm/preact@{version}", url, package / "LICENSE")


def _copy_documents(directory: Path) -> None:
    share = directory / "share/penstock"
    copy(SOURCE / "deploy/packaging/bundle-readme.md", directory / "README.md")
    copy(SOURCE / "deploy/broker.yaml", share / "broker.yaml")
    copy(SOURCE / "deploy/helm/penstock/files/penstock-offsite", share / "penstock-offsite", 0o755)
    worker = (SOURCE / "deploy/worker.yaml").read_text(encoding="utf-8")
    write(share / "worker.yaml", worker.replace(f"/usr/{PLUGINS}/", ""))
    for proto in SOURCE.glob("proto/penstock/v1/*.proto"):
        copy(proto, share / proto.relative_to(SOURCE))
