"""What deploy/cluster does."""

import argparse
import shutil
import signal
import sys
from pathlib import Path

from local_cluster import ETCD_CLIENTS, ETCD_PEERS, GRPC, HTTP, LINK, WEB, ClusterError, LocalCluster, is_free
from machine_admin.commands import add_commands, add_host_option, parse_machine
from machine_files import write_machines

ROOT = Path(__file__).resolve().parents[3]
EXAMPLES = """examples:
  deploy/cluster start               three brokers and three etcd members on 127.0.0.1
  deploy/cluster kill a              simulate a crash; also: pause a, kill etcd-b
  deploy/cluster start a             restart broker a
  deploy/cluster stop --delete
  deploy/cluster configure a=10.0.0.1 b=10.0.0.2 c=10.0.0.3
  deploy/cluster replace c           then: deploy/cluster install

See docs/operations/cluster.md and docs/operations/cluster-machines.md.
Exit codes: 0 success, 1 failure, 2 usage error."""


def find_programs(given: Path | None) -> Path:
    installed = shutil.which("penstock-broker")
    usual = [ROOT / "build/dev/bin", ROOT / "build/release/bin", *([Path(installed).parent] if installed else [])]
    for folder in [given] if given else usual:
        if (folder / "penstock-broker").exists() and (folder / "penstock").exists():
            return folder
    raise ClusterError(
        "penstock-broker and penstock are not built: run deploy/demo once, or set --bin to their directory"
    )


def named(cluster: LocalCluster, names: list[str]) -> list[str]:
    known = cluster.brokers + cluster.members
    for name in names:
        if name not in known:
            raise ClusterError(f"unknown name '{name}'; expected one of {', '.join(known)}")
    return names


def partition_options(partitions: list[str]) -> dict[str, str]:
    if not partitions:
        return {}
    return {"cluster.partitions": ",".join(partitions), "limits.memory": f"{(len(partitions) + 1) * 512}MiB"}


def start(asked: argparse.Namespace) -> int:
    is_new = not (asked.dir / "cluster.json").exists()
    if is_new and asked.dir.exists() and any(asked.dir.iterdir()):
        raise ClusterError(f"{asked.dir} is not empty; choose another directory with --dir")
    if is_new:
        offsets = (GRPC, HTTP, LINK, WEB, ETCD_CLIENTS, ETCD_PEERS)
        for port in (asked.port + first + offset for first in (0, 10, 20) for offset in offsets):
            if asked.port != 0 and not is_free(port):
                raise ClusterError(f"port {port} is in use; set --port to the first of 30 free ports, or to 0")
        options = [word for pair in partition_options(asked.partition).items() for word in (f"--{pair[0]}", pair[1])]
        LocalCluster.create(asked.dir, find_programs(asked.bin), asked.port, options=options)
    elif asked.partition:
        raise ClusterError(f"--partition applies only to a new cluster, but {asked.dir} already contains one")
    cluster = LocalCluster(asked.dir)
    cluster.start(*named(cluster, asked.names))
    if not asked.names:
        cluster.begin()
        print(cluster.penstock("cluster", "status").stdout)
        print(f"export PENSTOCK_ENDPOINT={cluster.endpoints}")
    return 0


def kill(asked: argparse.Namespace) -> int:
    cluster = LocalCluster(asked.dir)
    cluster.end(*named(cluster, asked.names))
    return 0


def pause(asked: argparse.Namespace) -> int:
    cluster = LocalCluster(asked.dir)
    for name in named(cluster, asked.names):
        cluster.send(name, signal.SIGSTOP)
    return 0


def status(asked: argparse.Namespace) -> int:
    cluster = LocalCluster(asked.dir)
    if ended := [name for name in cluster.brokers + cluster.members if cluster.pid(name) is None]:
        print(f"not running: {', '.join(ended)}")
    ran = cluster.penstock("cluster", "status")
    print(ran.stdout + ran.stderr, end="")
    return min(ran.returncode, 1)


def stop(asked: argparse.Namespace) -> int:
    cluster = LocalCluster(asked.dir)
    cluster.end(*cluster.brokers, how=signal.SIGTERM)
    # A leader of etcd would wait for seconds to hand over to members that stop too.
    cluster.end(*cluster.members)
    if asked.delete:
        shutil.rmtree(cluster.folder)
    return 0


def configure(asked: argparse.Namespace) -> int:
    machines: dict[str, str] = {}
    for machine in asked.machines:
        name, address = parse_machine(machine)
        if name in machines or address in machines.values():
            raise ClusterError(f"'{machine}': duplicate name or address")
        machines[name] = address
    if len(machines) < 3:
        raise ClusterError("specify at least three machines: etcd needs a majority to stay available")
    write_machines(asked.out, machines, machines, hosts=asked.host)
    endpoints = ",".join(f"{address}:7420" for address in machines.values())
    client = asked.out / "client"
    print(f"Copy {asked.out}/NAME to each machine, and run its install script there as root. Then, once:\n")
    print(f"  export PENSTOCK_ENDPOINT={endpoints}")
    tls = f"--tls-ca {client}/ca.pem --tls-cert {client}/client.pem --tls-key {client}/client.key"
    print(f"  penstock {tls} cluster begin")
    print(f"\nThe certificates expire in five years. Keep {asked.out} secret, and back it up: later changes need it.")
    return 0


def main() -> int:
    parser = argparse.ArgumentParser(
        prog="deploy/cluster",
        description="Run a local test cluster, or configure and manage a cluster on real machines.",
        epilog=EXAMPLES,
        formatter_class=argparse.RawDescriptionHelpFormatter,
    )
    commands = parser.add_subparsers(required=True, metavar="COMMAND")
    local = {}
    for run, text in (
        (start, "start or resume all processes, or the named ones"),
        (kill, "kill brokers (a, b, c) or etcd members (etcd-a, ...)"),
        (pause, "suspend brokers or etcd members"),
        (status, "show the cluster status"),
        (stop, "stop all processes"),
    ):
        command = local[run.__name__] = commands.add_parser(run.__name__, help=text, description=text)
        command.add_argument("--dir", type=Path, default=Path("penstock-cluster"), help="default: %(default)s")
        command.set_defaults(run=run)
    local["start"].add_argument("names", nargs="*", metavar="NAME")
    local["start"].add_argument(
        "--port", type=int, default=7420, help="first of 30 ports; 0: any; default: %(default)s"
    )
    local["start"].add_argument("--bin", type=Path, help="the directory of the binaries; default: the build")
    local["start"].add_argument(
        "--partition", action="append", default=[], metavar="QUEUES", help="add a partition, such as 'mail.* sms'"
    )
    local["kill"].add_argument("names", nargs="+", metavar="NAME")
    local["pause"].add_argument("names", nargs="+", metavar="NAME")
    local["stop"].add_argument("--delete", action="store_true", help="delete the directory and all tasks")
    real = commands.add_parser("configure", help="write certificates and configuration for real machines")
    real.add_argument("machines", nargs="+", metavar="NAME=ADDRESS")
    real.add_argument("--out", type=Path, default=Path("penstock-machines"), help="default: %(default)s")
    add_host_option(real)
    real.set_defaults(run=configure)
    add_commands(commands.add_parser)
    asked = parser.parse_args()
    try:
        return int(asked.run(asked))
    except (ClusterError, OSError, OverflowError) as error:
        print(f"deploy/cluster: {error}", file=sys.stderr)
        return 1
    except KeyboardInterrupt:
        print("deploy/cluster: interrupted; repeat the command to continue", file=sys.stderr)
        return 130
