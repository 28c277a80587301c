"""Builds the package: the API's messages are made from proto/, and the version is Penstock's.

In a checkout both are in the folders above. A source package has copies of its own.
"""

import re
import shutil
import sys
from pathlib import Path

from setuptools import setup
from setuptools.command.build_py import build_py
from setuptools.command.sdist import sdist

HERE = Path(__file__).resolve().parent
GENERATED = HERE / "src" / "penstock" / "_proto"


def proto_dir() -> Path:
    for folder in (HERE / "proto", HERE.parent.parent / "proto"):
        if (folder / "penstock" / "v1" / "task.proto").is_file():
            return folder
    sys.exit("penstock: proto/ not found here or two directories up; build from a full checkout or a source package")


def version() -> str:
    packaged = HERE / "PKG-INFO"
    if packaged.is_file():
        source, pattern = packaged, r"^Version: (\S+)"
    else:
        source, pattern = HERE.parent.parent / "CMakeLists.txt", r"^project\(Penstock VERSION (\S+)"
    found = re.search(pattern, source.read_text(encoding="utf-8"), re.MULTILINE)
    if found is None:
        sys.exit(f"penstock: no version in {source}")
    return found.group(1)


def write_constants(descriptor_set: Path) -> None:
    """A module loads much faster than importlib.metadata and importlib.resources do."""
    from google.protobuf.descriptor_pb2 import FileDescriptorSet

    files = tuple(file.SerializeToString() for file in FileDescriptorSet.FromString(descriptor_set.read_bytes()).file)
    module = f"__version__ = {version()!r}\nDESCRIPTORS: tuple[bytes, ...] = {files!r}\n"
    (GENERATED / "_built.py").write_text(module, encoding="utf-8")


def generate() -> None:
    """Makes descriptors, from which _proto/_pool.py makes classes, and type stubs for them."""
    from grpc_tools import protoc

    source = proto_dir()
    google = Path(protoc.__file__).parent / "_proto"
    files = sorted(path.relative_to(source).as_posix() for path in source.glob("penstock/v1/*.proto"))
    own = HERE / "src" / "penstock" / "_proto"
    stubs = HERE / "build" / "stubs"
    shutil.rmtree(stubs, ignore_errors=True)
    stubs.mkdir(parents=True)
    code = protoc.main(
        [
            "protoc",
            f"-I{source}",
            f"-I{own}",
            f"-I{google}",
            "--include_imports",
            f"--descriptor_set_out={stubs / 'api.binpb'}",
            f"--pyi_out={stubs}",
            "error_details.proto",
            *files,
        ]
    )
    if code != 0:
        sys.exit("penstock: protoc failed")
    write_constants(stubs / "api.binpb")
    for file in [*files, "error_details.proto"]:
        name = Path(file).stem + "_pb2"
        # All modules are in one folder of this package, whatever folders the files were in.
        stub = (stubs / file).with_name(name + ".pyi").read_text(encoding="utf-8")
        stub = stub.replace("from penstock.v1 import", "from penstock._proto import")
        (GENERATED / f"{name}.pyi").write_text(stub, encoding="utf-8")
        module = f'from penstock._proto._pool import load\n\nglobals().update(load("{file}"))\n'
        (GENERATED / f"{name}.py").write_text(module, encoding="utf-8")


class BuildPy(build_py):
    def run(self) -> None:
        generate()
        super().run()


class Sdist(sdist):
    def make_release_tree(self, base_dir: str, files: list[str]) -> None:
        super().make_release_tree(base_dir, files)
        shutil.copytree(
            proto_dir() / "penstock" / "v1", Path(base_dir) / "proto" / "penstock" / "v1", dirs_exist_ok=True
        )


setup(version=version(), cmdclass={"build_py": BuildPy, "sdist": Sdist})
