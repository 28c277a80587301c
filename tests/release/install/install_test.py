#!/usr/bin/env python3
"""install_test.py BUILD_FOLDER FOLDER: installs as deploy/README.md says, to the letter; only that what is installed was built by BUILD_FOLDER. What was
installed is as it should be, and is left in "FOLDER/pre fix" for the tests that use it."""
import pathlib
import re
import shutil
import subprocess
import sys

from outside import SOURCE, block, reader, run, says


def brought_by(packages):
    """PACKAGES and all that they depend on."""
    found, todo = set(), set(packages)
    while todo:
        found |= todo
        depends = run("dpkg-query", "--show", "--showformat", "${Depends}, ", *todo)
        todo = {name for name in re.findall(r"(?:^|, )([\w.+-]+)", depends) if name.startswith(("lib", "zlib"))} - found
    return found


def libraries_of(file):
    """The paths from which the loader takes the libraries that FILE names. Other architectures have libraries of the same names."""
    loaded = {path.name: path for path in map(pathlib.Path, re.findall(r"(/\S+) \(0x", run("ldd", file)))}
    return [loaded[name].resolve() for name in re.findall(r"NEEDED\s+(\S+)", run("objdump", "-p", file))]


def owner_of(library):
    # /lib is a link to /usr/lib, and dpkg knows each file by only one of the two paths.
    found = subprocess.run(["dpkg-query", "--search", library, str(library).removeprefix("/usr")], capture_output=True, text=True)
    return found.stdout.partition(":")[0] or sys.exit(f"no package owns {library}")


build, folder = pathlib.Path(sys.argv[1]), pathlib.Path(sys.argv[2])
shutil.rmtree(folder, ignore_errors=True)
prefix = folder / "first place"
reader(folder, build, block("deploy/README.md", "sh", "cmake --install").replace("/usr/local", f"'{prefix}'"))

says(run("cmake", "-S", SOURCE, "-B", folder / "missing", "-DCMAKE_DISABLE_FIND_PACKAGE_RocksDB=ON", "-DCMAKE_DISABLE_FIND_PACKAGE_EXPAT=ON", fails=True),
     "On Debian: apt install librocksdb-dev libexpat1-dev")

# Each file belongs to a component, and so to a Debian package.
run("cmake", "--install", build, "--prefix", folder / "rest", "--component", "Unspecified")
if (folder / "rest").exists():
    sys.exit("files without a component: " + " ".join(str(file) for file in (folder / "rest").rglob("*")))

run(sys.executable, SOURCE / "tests/release/install/doc_links.py", prefix / "share/doc/penstock")
# The plug-in that it names is loaded.
run(prefix / "bin/penstock-worker", "--config", prefix / "share/penstock/worker.yaml", "--check-config")
# Of what systemd says only what is about these: the machine's own units are nobody's fault here.
if shutil.which("systemd-analyze"):
    units = prefix / "lib/systemd/system"
    instance = shutil.copy(units / "penstock-worker@.service", folder / "penstock-worker@reports.service")
    verified = subprocess.run(["systemd-analyze", "verify", "--man=no", units / "penstock-broker.service", instance,
                               units / "penstock-offsite.service", units / "penstock-offsite.timer"], capture_output=True, text=True)
    if "penstock" in verified.stderr:
        sys.exit(verified.stderr)
else:
    print("SKIPPED: units: needs systemd-analyze")

# The manual lists the packages that each program needs, but for those that they bring, and no other.
manual = (SOURCE / "deploy/README.md").read_text()


def listed_to(what):
    return set(re.search(rf"^\| {what}.*? \| (.*) \|", manual, re.M)[1].replace("`", " ").replace(",", " ").split())


says(manual, "GCC 16's `libstdc++.so.6`")
programs = {"penstock-broker": [], "penstock-worker": ["lib/penstock/plugins/penstock-report.so", "lib/penstock/report_demo"], "penstock": []}
if (build / "bin/penstock-relay").exists():
    programs["penstock-relay"] = []
for program, more in programs.items():
    needed = {library for file in (f"bin/{program}", *more) for library in libraries_of(prefix / file)}
    # The compiler's runtime is in no Debian package, so the manual names it separately.
    owners = {owner_of(library) for library in needed if not library.name.startswith(("libstdc++.so", "libgcc_s.so"))}
    listed = listed_to(f"run `{program}`") - {"tzdata", "ca-certificates"}
    if listed - owners or owners - brought_by(listed):
        sys.exit(f"{program} needs {' '.join(sorted(owners))}, and deploy/README.md lists {' '.join(sorted(listed))}")

# And those that find_package looks for.
libraries = (SOURCE / "cmake/PenstockLibraries.cmake").read_text().split("function(penstock_find_broker_libraries")
to_build = [listed_to("build with `penstock::client`"), listed_to("build with `penstock::test_broker`")]
for part, listed in zip(libraries, (to_build[0], to_build[0] | to_build[1])):
    wanted = set(re.findall(r"^ +penstock_find\w*\(([a-z]\S+)", part, re.M)) - {"libc6-dev"}
    packages = {name for name in listed if re.fullmatch(r"[a-z][a-z0-9+.-]+-(?:dev|grpc)", name)}
    if wanted - brought_by(packages):
        sys.exit(f"deploy/README.md does not list {' '.join(wanted - brought_by(packages))}")

# Whoever moves it can go on using it.
prefix.rename(folder / "pre fix")
print(f"installed {sum(file.is_file() for file in (folder / 'pre fix').rglob('*'))} files")
