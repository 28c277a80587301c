"""Assembles the container's root file system, and builds the Dockerfile from it with buildah."""

import json
import shutil
from dataclasses import dataclass
from pathlib import Path

from .bundle import Bundle
from .sbom import SBOM, Component, debian_packages, write_notices, write_sbom
from .tools import SOURCE, PackagingError, copy, run, tar, write

UID = 65532
COMPRESSION = ("--compression-format=gzip", "--compression-level=7")
WRITABLE_DIRECTORIES = ("./var/lib/penstock", "./var/backups/penstock", "./var/tmp")


@dataclass(frozen=True)
class Image:
    repository: str
    dockerfile: str
    configs: tuple[str, ...]
    prefix: str  # of the file extensions, so that *.oci.tar matches only the main image


MAIN = Image("penstock", "Dockerfile", ("broker.yaml", "worker.yaml"), "")
RELAY = Image("penstock-relay", "deploy/docker/relay.Dockerfile", (), "relay-")


def make_rootfs(bundle: Bundle, work: Path, out: Path, image: Image = MAIN) -> None:
    _archive_rootfs(bundle, image, work / "rootfs", out / f"{bundle.name}.{image.prefix}rootfs.tar")


def make_image(bundle: Bundle, work: Path, out: Path, image: Image = MAIN) -> None:
    context, layout = work / "context", work / "layout"
    context.mkdir()
    _archive_rootfs(bundle, image, work / "rootfs", context / "rootfs.tar")
    name = f"localhost/{image.repository}:{bundle.version}"
    # Temporary storage leaves the user's own images unchanged.
    buildah = ["buildah", f"--root={work}/storage", f"--runroot={work}/run", "--storage-driver=vfs"]
    options = [
        f"--file={SOURCE / image.dockerfile}",
        "--build-arg=ROOTFS=prebuilt",
        f"--platform=linux/{bundle.sysroot.architecture.name}",
        f"--label=org.opencontainers.image.version={bundle.version}",
        "--pull-never",
    ]
    try:
        run(*buildah, "build", *options, "--tag", name, context)
        run(*buildah, "push", *COMPRESSION, name, f"oci:{layout.name}:{name}", cwd=work)
        # Without root, only buildah can delete the files that belong to the image's user.
        run(*buildah, "rmi", "--all", "--force")
    except PackagingError as error:
        hint = "Building the image needs root or user namespaces. To omit it, select the other artifacts with --only."
        raise PackagingError(f"{error}\n{hint}") from error
    _add_docker_manifest(layout, name)
    stem = f"{bundle.name}.{image.prefix}oci"
    tar("-cf", out / f"{stem}.tar", "-C", layout, *sorted(path.name for path in layout.iterdir()))
    copy(work / "rootfs/opt/penstock" / SBOM, out / f"{stem}.cdx.json")


def base_components(bundle: Bundle) -> list[Component]:
    """What an image contains in addition to the bundle."""
    return bundle.sysroot.components([*bundle.sysroot.packages_of(bundle.host_libraries), "ca-certificates", "tzdata"])


def _archive_rootfs(bundle: Bundle, image: Image, root: Path, archive: Path) -> None:
    sysroot, architecture, prefix = bundle.sysroot, bundle.sysroot.architecture, root / "opt/penstock"
    # Only deploy/demo runs report_demo, and the image has no shell for that script.
    shutil.copytree(bundle.directory, prefix, ignore=shutil.ignore_patterns("report_demo"))
    if image is MAIN:
        # Only profiles need symbols, and the CLI has no profiler.
        run(f"{architecture.triplet}-strip", prefix / "bin/penstock")
    loader = root / architecture.loader
    copy(sysroot.library(loader.name), loader, 0o755)
    for name in set(bundle.host_libraries) - {loader.name}:
        copy(sysroot.library(name), root / "usr/lib" / architecture.triplet / name)
    components = [*bundle.components, *base_components(bundle)]
    write_notices(prefix, components)
    write_sbom(prefix, "container", bundle.version, components)
    # Vulnerability scanners read these files, and ignore an embedded SBOM by default.
    copy(sysroot.root / "usr/lib/os-release", root / "etc/os-release")
    copy(sysroot.root / "etc/debian_version", root / "etc/debian_version")
    write(root / "var/lib/dpkg/status", sysroot.status(debian_packages(components)))

    unused = shutil.ignore_patterns("localtime", "posix", "right")
    shutil.copytree(sysroot.root / "usr/share/zoneinfo", root / "usr/share/zoneinfo", symlinks=True, ignore=unused)
    # The build machine's /etc/ssl may also trust private CAs.
    roots = sorted((sysroot.root / "usr/share/ca-certificates/mozilla").iterdir())
    write(root / "etc/ssl/certs/ca-certificates.crt", "".join(file.read_text(encoding="ascii") for file in roots))
    # OpenSSL's default CA file.
    (root / "usr/lib/ssl").mkdir(parents=True)
    (root / "usr/lib/ssl/cert.pem").symlink_to("../../../etc/ssl/certs/ca-certificates.crt")
    write(
        root / "etc/passwd", f"root:x:0:0::/:/sbin/nologin\npenstock:x:{UID}:{UID}::/var/lib/penstock:/sbin/nologin\n"
    )
    write(root / "etc/group", f"root:x:0:\npenstock:x:{UID}:\n")
    write(root / "etc/nsswitch.conf", "hosts: files dns\n")
    for name in image.configs:
        copy(SOURCE / "deploy/docker" / name, root / "etc/penstock" / name)
    for name in ("tmp", *WRITABLE_DIRECTORIES):
        (root / name).mkdir(parents=True)
    (root / "tmp").chmod(0o1777)

    tar("-cf", archive, "-C", root, *(f"--exclude={name}" for name in WRITABLE_DIRECTORIES), ".")
    tar("-rf", archive, "-C", root, *WRITABLE_DIRECTORIES, owner=UID)


def _add_docker_manifest(layout: Path, name: str) -> None:
    """Makes the OCI layout a Docker archive too, because Docker's classic image store reads only manifest.json."""

    def blob(descriptor: dict[str, str]) -> str:
        return "blobs/" + descriptor["digest"].replace(":", "/")

    (descriptor,) = json.loads((layout / "index.json").read_bytes())["manifests"]
    manifest = json.loads((layout / blob(descriptor)).read_bytes())
    entry = {"Config": blob(manifest["config"]), "RepoTags": [name], "Layers": list(map(blob, manifest["layers"]))}
    write(layout / "manifest.json", json.dumps([entry]))
