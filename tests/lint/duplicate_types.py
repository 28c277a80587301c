"""duplicate_types.py SOURCE_DIR: no two files define a type with the same qualified name.

The linker silently merges the inline members of such types, which corrupts memory. The scan relies on clang-format,
which puts namespaces and the types directly inside them in the first column.
"""

import re
import sys
from collections import defaultdict
from collections.abc import Iterator
from pathlib import Path

from checkout import cpp_files

# clang-format adds no closing comment to a namespace of one line, such as a forward declaration.
_SHORT_NAMESPACE = re.compile(r"^namespace .*\{\n.*\n\}$", re.M)
_DECLARATION = re.compile(
    r"""^(?:
        (?:inline\ )?namespace\ (?P<namespace>[\w:]*)\ ?\{
      | (?P<end>\}\ +//\ namespace)
      | (?:class|struct|union|enum(?:\ class|\ struct)?)\ (?:\[\[.*?\]\]\ |\w+\(.*?\)\ |[A-Z_]+\ )*?
        (?P<type>[\w:]+)(?:\ final)?\s+(?::[^;{]*)?\{
    )""",
    re.M | re.X,
)


def external_types(source: str) -> Iterator[str]:
    """The qualified names of the types that are defined outside anonymous namespaces."""
    namespaces: list[str] = []
    for match in _DECLARATION.finditer(_SHORT_NAMESPACE.sub(r"\g<0>  // namespace", source)):
        if match["namespace"] is not None:
            namespaces.append(match["namespace"])
        elif match["end"]:
            namespaces.pop()
        elif all(namespaces):
            yield "::".join([*namespaces, match["type"]])


def main() -> int:
    root = Path(sys.argv[1])
    files_by_type: dict[str, set[str]] = defaultdict(set)
    for file in cpp_files(root):
        for name in external_types((root / file).read_text()):
            files_by_type[name].add(file)
    duplicates = {name: files for name, files in files_by_type.items() if len(files) > 1}
    for name, files in sorted(duplicates.items()):
        print(f"{name} is defined in {' and '.join(sorted(files))}: rename one, or move it to another namespace")
    print(f"{len(files_by_type)} types, {len(duplicates)} defined more than once")
    return 1 if duplicates or not files_by_type else 0


if __name__ == "__main__":
    sys.exit(main())
