"""What a build compiles, and which files of the project each source includes."""

import functools
import json
import os
import re
import shlex
from dataclasses import dataclass
from pathlib import Path

_INCLUDE = re.compile(r'^#\s*include ["<](.+?)[">]', re.M)


@dataclass(frozen=True)
class Unit:
    flags: tuple[str, ...]  # only those that decide how the code is parsed
    text: str  # as in a unity file: an #include for each source, relative to the root

    @property
    def sources(self) -> list[str]:
        return _INCLUDE.findall(self.text)

    def reduced_to(self, files: set[str]) -> str:
        """Its text with only these sources and headers."""
        kept = _INCLUDE.sub(lambda match: match[0] if match[1] in files else "", self.text)
        headers = "".join(f'#include "{file}"\n' for file in sorted(files - set(self.sources)))
        return kept + headers


def read_units(root: Path, build: Path) -> list[Unit]:
    units = []
    for entry in json.loads((build / "compile_commands.json").read_text()):
        file = Path(entry["file"])
        if file.name.endswith(".unity.cc"):
            text = file.read_text()
        elif file.suffix == ".cc" and not file.is_relative_to(build):
            text = f'#include "{file.relative_to(root)}"\n'
        else:
            continue
        words = shlex.split(entry["command"].replace(" -isystem ", " -isystem"))
        units.append(Unit(tuple(word for word in words if word.startswith(("-D", "-I", "-isystem", "-std="))), text))
    return units


def with_includes(file: Path, directories: tuple[Path, ...]) -> set[Path]:
    """The file and all that it includes from these directories, at any depth."""
    found: set[Path] = set()
    todo = {file}
    while todo:
        found |= todo
        todo = {header for one in todo for header in direct_includes(one, directories)} - found
    return found


@functools.cache
def direct_includes(file: Path, directories: tuple[Path, ...]) -> list[Path]:
    names = _INCLUDE.findall(file.read_text()) if file.is_file() else []
    paths = (directory / name for name in names for directory in (file.parent, *directories))
    return [Path(os.path.normpath(path)) for path in paths if path.is_file()]
