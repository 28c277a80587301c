#!/usr/bin/env python3
"""A rolling upgrade under load, as docs/cluster.md says it: from an older commit to the build at hand.

It builds the older broker in build/upgrade, which takes some minutes the first time.
"""

import argparse
import shutil
import signal
import subprocess
import sys
import tempfile
from pathlib import Path

from cluster_paths import BIN, ROOT

from local_cluster import LocalCluster
from steady_load import SteadyLoad, broken_promises, now


def git(*arguments):
    return subprocess.run(["git", "-C", ROOT, *arguments], check=True, stdout=subprocess.PIPE).stdout


def build(commit):
    source = ROOT / "build/upgrade" / git("rev-parse", commit).decode().strip()
    if not (source / "CMakeLists.txt").exists():
        source.mkdir(parents=True, exist_ok=True)
        subprocess.run(["tar", "-x", "-C", source], input=git("archive", commit), check=True)
    subprocess.run(["cmake", "--preset", "dev"], cwd=source, check=True)
    subprocess.run(["cmake", "--build", "build/dev", "--target", "penstock-broker", "penstock"], cwd=source, check=True)
    return source / "build/dev/bin"


def upgrade(cluster, load):
    leader = cluster.await_well()
    cluster.setup["programs"] = str(BIN)
    for name in [*(one for one in cluster.brokers if one != leader), leader]:
        began = now()
        cluster.end(name, how=signal.SIGTERM)
        cluster.start(name)
        leads = cluster.await_well()
        load.await_flow()
        print(f"{name} is upgraded, {leads} leads; longest gap {load.longest_gap(began, now()):.2f} s")


def main():
    first = git("log", "--diff-filter=A", "--format=%h", "--", "deploy/cluster").decode().split()[-1]
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("commit", nargs="?", default=first, help="default: the first with a cluster, %(default)s")
    parser.add_argument("--bin", type=Path, help="the folder of older programs that are built already")
    asked = parser.parse_args()
    old = asked.bin or build(asked.commit)
    folder = Path(tempfile.mkdtemp(prefix="penstock_upgrade_"))
    print(f"logs, kept if something fails: {folder}")
    LocalCluster.create(folder, old)
    cluster = LocalCluster(folder)
    try:
        cluster.start()
        cluster.begin()
        load = SteadyLoad(cluster)
        try:
            upgrade(cluster, load)
            counts = load.finish()
        finally:
            load.close()
    finally:
        cluster.end()
    print(" ".join(f"{name}={count}" for name, count in counts.items()))
    if broken := broken_promises(counts):
        return f"broken: {', '.join(broken)}"
    shutil.rmtree(folder)
    return 0


if __name__ == "__main__":
    sys.exit(main())
