"""Finds the unchanged sources that a changed header can break."""

import re
from pathlib import Path

from translation_units import Unit, direct_includes, with_includes

_LOCK_ANNOTATION = re.compile(r"\bABSL_\w*(?:GUARDED_BY|LOCK|ACQUIRED)")


def find_callers(
    root: Path, directories: tuple[Path, ...], units: list[Unit], changed: set[str]
) -> list[tuple[Unit, set[str]]]:
    """Units with their affected sources. Headers with lock annotations come first, then direct includes."""
    headers = {root / file for file in changed if file.endswith(".h")}
    annotated = {header for header in headers if _LOCK_ANNOTATION.search(header.read_text())}
    seen = set(changed)
    ranked = []
    for unit in units if headers else []:
        used = {source: headers & with_includes(root / source, directories) for source in set(unit.sources) - seen}
        seen.update(used)
        if sources := {source for source in used if used[source]}:
            direct = {header for source in sources for header in direct_includes(root / source, directories)}
            reaches_locks = any(annotated & used[source] for source in sources)
            ranked.append(((len(direct & annotated), reaches_locks, len(direct & headers)), unit, sources))
    return [(unit, sources) for _, unit, sources in sorted(ranked, key=lambda entry: entry[0], reverse=True)]
