"""Penstock's version, of which the package's metadata have a copy."""

from importlib import metadata

try:
    __version__ = metadata.version("penstock-queue")
except metadata.PackageNotFoundError:  # run from its folder, without being installed
    __version__ = "unknown"
