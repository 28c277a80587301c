"""Says which of Debian's packages are missing."""

import importlib.util
import shutil
import sys

_MODULES = {"grpc": "python3-grpcio", "google.protobuf": "python3-protobuf", "yaml": "python3-yaml", "h2": "python3-h2"}


def check(program: str) -> None:
    """Ends the program if something is missing, with the command that installs it."""
    missing = [package for module, package in _MODULES.items() if not _is_there(module)]
    if shutil.which("protoc") is None:
        missing.append("protobuf-compiler")
    if missing:
        sys.exit(f"{program} needs more packages: apt-get install {' '.join(missing)}")


def _is_there(module: str) -> bool:
    try:
        return importlib.util.find_spec(module) is not None
    except ModuleNotFoundError:  # nor is the package that it belongs to
        return False
