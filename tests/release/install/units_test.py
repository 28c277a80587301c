#!/usr/bin/env python3
"""units_test.py SOURCE_FOLDER PROGRAMS_FOLDER CMAKE: systemd starts broker and worker again whatever ended them, but for what a start does not help,
lets them do what the manual promises, and understands the units, whatever the prefix that they are installed with."""
import pathlib
import re
import shutil
import subprocess
import sys
import tempfile

root, programs, cmake = pathlib.Path(sys.argv[1]), pathlib.Path(sys.argv[2]), sys.argv[3]
units = {"penstock-broker.service": "penstock-broker.service", "penstock-worker@.service": "penstock-worker@reports.service"}
components = ["broker", "worker"]
if (programs / "penstock-relay").exists():
    components.append("relay")
    units["penstock-relay.service"] = "penstock-relay.service"
expected = {
    # A signal (a crash, an abort) and every other exit code than 0.
    ("Service", "Restart"): "on-failure",
    # kExitConfig of common/config/loader.h: the configuration is wrong.
    ("Service", "RestartPreventExitStatus"): "78",
    # Five crashes in ten seconds would otherwise be the last: several tasks that crash a plug-in are enough for that.
    ("Unit", "StartLimitIntervalSec"): "0",
}
# What each lets its process do: settings of which the value has this in it, or has it not.
allows = {
    "penstock-broker.service": [
        # The folder of the manual's example for backups.
        ("ReadWritePaths", re.search(r"^backup:\n  dir: (\S+)", (root / "docs/operations/broker.md").read_text(), re.MULTILINE)[1], True),
        # jemalloc reads /proc/sys/vm/overcommit_memory, and works in another way when it cannot.
        ("ProcSubset", "pid", False),
        # Backups give their thread a low priority.
        ("SystemCallFilter", "@resources", False),
        ("After", "time-sync.target", True),
    ],
    "penstock-worker@.service": [
        # Programs keep their own rights, and have a home to write to.
        ("SystemCallFilter", "@privileged", False),
        ("Environment", "HOME=/var/lib/penstock-worker/%i", True),
        ("RestrictAddressFamilies", "AF_NETLINK", True),
        ("OOMPolicy", "continue", True),
        ("After", "time-sync.target", True),
    ],
}
problems = []


def settings_of(text):
    """A setting that is given twice has its last value here; those looked at are not."""
    settings, section = {}, ""
    for line in text.splitlines():
        if line.startswith("["):
            section = line.strip("[]")
        elif "=" in line and not line.startswith("#"):
            key, value = line.split("=", 1)
            settings[section, key] = value
    return settings


def verify(prefix, folder):
    """Installs the units with this prefix, as `cmake --install` does, and lets systemd read them."""
    prefix.mkdir()
    (prefix / "bin").symlink_to(programs)
    # With another libdir than the units have in the sources: worker.yaml follows it.
    places = {"CMAKE_INSTALL_PREFIX": prefix.name, "PLACED_SOURCE_DIR": root, "PLACED_BINDIR": "bin", "PLACED_LIBDIR": "lib/here", "PLACED_DATADIR": "share"}
    for component in components:
        subprocess.run([cmake, *(f"-D{name}={value}" for name, value in places.items()), f"-DPLACED_COMPONENT={component}",
                        "-P", root / "cmake/PenstockPlaced.cmake"], check=True, capture_output=True, cwd=prefix.parent)
    plugin = str(prefix / "lib/here/penstock/plugins/penstock-report.so").replace("'", "''")
    if f"plugin: '{plugin}'\n" not in (prefix / "share/penstock/worker.yaml").read_text():
        problems.append(f"worker.yaml does not name the plug-in {plugin}")
    if not shutil.which("systemd-analyze"):
        print("SKIPPED: verify: needs systemd-analyze")
        return
    for file, instance in units.items():
        # Here, as the name of a unit's folder is nothing that systemd would have to understand.
        (folder / instance).write_text((prefix / "lib/systemd/system" / file).read_text())
        verified = subprocess.run(["systemd-analyze", "verify", "--man=no", folder / instance], capture_output=True, text=True)
        # What it says of the machine's other units is nobody's fault here.
        problems.extend(line for line in verified.stderr.splitlines() if "penstock" in line)


for file in units:
    settings = settings_of((root / "deploy/systemd" / file).read_text())
    for (section, key), value in expected.items():
        if settings.get((section, key)) != value:
            problems.append(f"{file}: [{section}] {key}= is {settings.get((section, key))}, not {value}")
for file, wishes in allows.items():
    lines = (root / "deploy/systemd" / file).read_text().splitlines()
    for key, value, wanted in wishes:
        if any(line.startswith(f"{key}=") and value in line for line in lines) != wanted:
            problems.append(f"{file}: {key}= {'lacks' if wanted else 'has'} {value}")
with tempfile.TemporaryDirectory() as name:
    verify(pathlib.Path(name, "prefix"), pathlib.Path(name))
    verify(pathlib.Path(name, "100% pre fix %h"), pathlib.Path(name))
for problem in problems:
    print(problem)
sys.exit(1 if problems else 0)
