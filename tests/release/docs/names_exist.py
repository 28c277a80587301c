#!/usr/bin/env python3
"""names_exist.py SOURCE_FOLDER: what the documentation names is there.

Every row of tests/promises.md names a test, and each that it names exists: `program`: `Suite.Test`, where a name of a test
may have * in it and go without its suite; a program alone; a scenario script; a file; "rule" or "rules" and names of the
checker's. In all documents, paths in backquotes and links lead to something, also to headings. The index lists every page."""
import fnmatch
import pathlib
import re
import sys


def tests_of(sources):
    """Suite.Test for every test in the files."""
    names = set()
    for source in sources:
        for suite, name in re.findall(r"^TEST(?:_F|_P)?\((\w+),\s*(\w+)\)", source.read_text(), re.M):
            names.add(f"{suite}.{name}")
        for suite, name in re.findall(r"^TYPED_TEST(?:_P)?\((\w+),\s*(\w+)\)", source.read_text(), re.M):
            names.add(f"{suite}.{name}")
    return names


def programs_of(root):
    """The tests of each program, by the program's name; none of those that are not GoogleTest's."""
    programs = {}
    for cmake in sorted(root.glob("tests/**/CMakeLists.txt")):
        text = re.sub(r"#.*", "", cmake.read_text()).replace("${PROJECT_SOURCE_DIR}", str(root))
        for variable, values, body in re.findall(r"foreach\((\w+) ([^)]*)\)(.*?)endforeach\(\)", text, re.S):
            text += "".join(body.replace("${%s}" % variable, value) for value in values.split())
        for name, rest in re.findall(r"penstock_test\((\S+)([^)]*)\)", text):
            sources = [cmake.parent / word for word in re.findall(r"\S+\.cc\b", rest)]
            programs[name] = tests_of([source for source in sources if source.exists()])
        for name in re.findall(r"penstock_check\((\S+)", text):
            programs.setdefault(name, set())
        for name in re.findall(r"penstock_sqs_check\((\S+)", text):
            programs.setdefault(f"sqs_{name}", set())
        for name in re.findall(r"penstock_probe\((\S+)", text):
            programs.setdefault(f"compat_{name}", set())
    return programs


def rules_of(root):
    """What the checker of histories reports."""
    return {rule for source in root.glob("tests/reliability/checker/*.cc") for rule in re.findall(r'(?:Report|CheckKept)\(\s*"(\w+)"', source.read_text())}


def fits(pattern, name):
    suite, test = name.split(".")
    return any(fnmatch.fnmatchcase(whole, pattern) for whole in (name, suite, test))


def wrong_names(cell, programs, rules, is_there):
    """What the second column of a row names and is not there."""
    program = None
    named_rules = r",? rules? ((?:`\w+`(?:, )?)+)"
    for names in re.findall(named_rules, cell):
        yield from (f"rule {name}" for name in re.findall(r"`(\w+)`", names) if name not in rules)
    cell = re.sub(named_rules, "; ", cell)
    for name, colon in re.findall(r"`([^`]+)`(:?)", cell):
        if colon and name in programs:
            program = name
        elif program and any(fits(name, test) for test in programs[program]):
            continue
        elif colon or not is_there(name):
            yield f"{program}: {name}" if program else name


def headings_of(document):
    """As GitHub and GitLab name them in links."""
    text = re.sub(r"^```.*?^```", "", document.read_text(), flags=re.M | re.S)
    return {re.sub(r"[^\w\- ]", "", heading.lower()).replace(" ", "-") for heading in re.findall(r"^#+ (.*)$", text, re.M)}


def main():
    root = pathlib.Path(sys.argv[1]).resolve()
    programs = programs_of(root)
    rules = rules_of(root)
    scenarios = {path.stem for path in root.glob("tests/simulation/scenario/testdata/*.txt")}

    def is_there(name):
        return name in programs or name in scenarios or ("/" in name and (root / name).exists())

    wrong = []
    rows = 0
    for number, line in enumerate((root / "tests/promises.md").read_text().splitlines(), 1):
        cells = re.split(r"(?<!\\)\|", line)
        if not line.startswith("| ") or line.startswith("| promise"):
            continue
        rows += 1
        if "`" not in cells[-2]:
            wrong.append(f"tests/promises.md:{number}: no test is named")
        wrong += [f"tests/promises.md:{number}: {name}" for name in wrong_names(cells[-2], programs, rules, is_there)]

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
    print(f"{rows} rows, {len(programs)} programs, {sum(map(len, programs.values()))} tests, {len(scenarios)} scenarios")
    sys.exit(1 if wrong or rows < 50 else 0)


if __name__ == "__main__":
    main()
