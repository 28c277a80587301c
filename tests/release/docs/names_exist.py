#!/usr/bin/env python3
"""names_exist.py SOURCE_FOLDER: what the documentation names is there.

In all documents, paths in backquotes and links lead to something, also to headings. The index lists every page."""
import pathlib
import re
import sys


def headings_of(document):
    """As GitHub and GitLab name them in links."""
    text = re.sub(r"^```.*?^```", "", document.read_text(), flags=re.M | re.S)
    return {re.sub(r"[^\w\- ]", "", heading.lower()).replace(" ", "-") for heading in re.findall(r"^#+ (.*)$", text, re.M)}


def main():
    root = pathlib.Path(sys.argv[1]).resolve()
    wrong = []
    folders = "|".join(path.name for path in root.iterdir() if (path / "CMakeLists.txt").exists()) + "|docs|deploy"
    documents = [*root.glob("*.md"), *(page for folder in folders.split("|") for page in (root / folder).rglob("*.md")
                                         if not {"node_modules", "build"} & set(page.relative_to(root).parts))]
    for document in sorted(documents):
        text = document.read_text()
        name = document.relative_to(root)
        # NAME and vN stand for any; a class may be named without its endings.
        paths = {re.sub(r"NAME|vN", "*", path) for path in re.findall(rf"`((?:{folders})/[\w./+-]*)`", text)}
        wrong += [f"{name}: {path}" for path in sorted(paths) if not any(root.glob(f"{path}*"))]
        prose = re.sub(r"^```.*?^```", "", text, flags=re.M | re.S)
        for link, heading in sorted(set(re.findall(r"\]\(([^)#:\s]*)(?:#([^)]*))?\)", prose))):
            target = document.parent / link if link else document
            if not target.exists():
                wrong.append(f"{name}: link to {link}")
            elif heading and heading not in headings_of(target):
                wrong.append(f"{name}: link to {link}#{heading}")

    index = (root / "docs/README.md").read_text()
    pages = (page.relative_to(root / "docs") for page in sorted(root.glob("docs/*/*.md")))
    wrong += [f"docs/README.md: an entry for {page}" for page in pages if f"]({page})" not in index]

    for what in wrong:
        print("not there: " + what)
    print(f"{len(documents)} documents")
    sys.exit(1 if wrong else 0)


if __name__ == "__main__":
    main()
