"""The command line for administering real machines."""

import argparse
import os
import re
import shlex
import subprocess
import tempfile
from collections.abc import Callable
from pathlib import Path

from local_cluster import ClusterError

from . import membership, recovery, renewal, rollout
from .certificates import CA_DAYS, LEAF_DAYS, is_address
from .context import Context
from .directory import ROLES, MachineDirectory

Handler = Callable[[Context, argparse.Namespace], None]
NAME = r"[A-Za-z0-9][A-Za-z0-9.-]*"
INSTALL_NEXT = "Next: deploy/cluster install"


def parse_machine(text: str) -> tuple[str, str]:
    name, _, address = text.partition("=")
    if not re.fullmatch(NAME, name) or not is_address(address):
        raise ClusterError(f"invalid machine '{text}'; expected a name and an IPv4 address, as in a=10.0.0.1")
    if name in ("client", "authorities"):
        raise ClusterError(f"invalid machine '{text}': the name {name} is reserved")
    return name, address


def _add(context: Context, arguments: argparse.Namespace) -> None:
    membership.add(context, *parse_machine(arguments.machine))
    _print_endpoints(context)


def _replace(context: Context, arguments: argparse.Namespace) -> None:
    name, address = parse_machine(arguments.machine) if "=" in arguments.machine else (arguments.machine, "")
    membership.replace(context, name, address)
    _print_endpoints(context)


def _remove(context: Context, arguments: argparse.Namespace) -> None:
    membership.remove(context, arguments.name)
    _print_endpoints(context)


def _install(context: Context, arguments: argparse.Namespace) -> None:
    rollout.install(context, _selected(context, arguments), arguments.force, arguments.overwrite)


def _verify(context: Context, arguments: argparse.Namespace) -> None:
    for name in _selected(context, arguments):
        rollout.verify(context, name)


def _renew(context: Context, arguments: argparse.Namespace) -> None:
    renewal.renew(context.directory, arguments.days, arguments.host)
    print(f"{INSTALL_NEXT}\nThen distribute {context.directory.path}/client to all clients.")


def _rotate(context: Context, arguments: argparse.Namespace) -> None:
    renewal.rotate(context, arguments.step, [arguments.only] if arguments.only else ROLES, arguments.days)
    print(INSTALL_NEXT)
    if arguments.only != "cluster":
        print(f"Then distribute {context.directory.path}/client to all clients.")


def _restore(context: Context, arguments: argparse.Namespace) -> None:
    recovery.restore_etcd(context, arguments.snapshot, dict(map(parse_machine, arguments.replace)))
    print(f"{INSTALL_NEXT} --force\nThen: penstock cluster rebuild")


def _etcdctl(context: Context, arguments: argparse.Namespace) -> None:
    errors = context.etcd.errors()
    name = min(errors, key=lambda name: bool(errors[name]))
    result = subprocess.run(["etcdctl", *arguments.arguments], env=os.environ | context.etcd.environment(name))
    if result.returncode != 0:
        raise ClusterError(f"etcdctl failed on member {name} with exit code {result.returncode}")


def _print_endpoints(context: Context) -> None:
    print(f"{INSTALL_NEXT}\nClients use PENSTOCK_ENDPOINT={context.directory.endpoints}")


def _selected(context: Context, arguments: argparse.Namespace) -> list[str]:
    for name in arguments.names:
        context.directory.address(name)
    return list(arguments.names or context.directory.machines)


def _run(arguments: argparse.Namespace) -> int:
    if not arguments.dir.is_dir():
        raise ClusterError(f"{arguments.dir} is not a directory; set --dir to the output of deploy/cluster configure")
    with MachineDirectory(arguments.dir) as directory, tempfile.TemporaryDirectory() as scratch:
        directory.load()
        arguments.handler(Context(directory, Path(scratch), arguments.bin, arguments.ssh, arguments.timeout), arguments)
    return 0


def _integer(low: int, high: int) -> Callable[[str], int]:
    def parse(text: str) -> int:
        if not text.isdecimal() or not low <= int(text) <= high:
            raise argparse.ArgumentTypeError(f"expected an integer from {low} to {high}, not '{text}'")
        return int(text)

    return parse


def _host(text: str) -> str:
    if not re.fullmatch(rf"(\*\.)?{NAME}", text):
        raise argparse.ArgumentTypeError(f"expected a DNS name or an IPv4 address, not '{text}'")
    return text


def _ssh_command(text: str) -> str:
    if not re.search(r"\{(name|address)\}", shlex.join(shlex.split(text))):
        raise argparse.ArgumentTypeError("the command must contain {address} or {name}")
    return text


def add_host_option(parser: argparse.ArgumentParser) -> None:
    text = "add this name or address to the API certificates, such as a load balancer's; repeatable"
    parser.add_argument("--host", type=_host, action="append", default=[], help=text)


def add_commands(add_parser: Callable[..., argparse.ArgumentParser]) -> None:
    common = argparse.ArgumentParser(add_help=False)
    option = common.add_argument_group("common options").add_argument
    option("--dir", type=Path, default="penstock-machines", help="the output of configure; default: %(default)s")
    option("--bin", type=Path, help="the directory of the penstock CLI; default: PATH, then the build")
    option("--timeout", type=_integer(0, 86400), default=120, help="seconds for each wait; default: %(default)s")
    option(
        "--ssh", type=_ssh_command, default="ssh root@{address}", help="run as root through this; default: %(default)s"
    )

    def command(name: str, handler: Handler, text: str) -> argparse.ArgumentParser:
        parser = add_parser(name, help=text, description=text, parents=[common])
        parser.set_defaults(run=_run, handler=handler)
        return parser

    install = command("install", _install, "install the files on the machines, one machine at a time")
    install.add_argument("--force", action="store_true", help="skip all health checks, for a cluster that is down")
    install.add_argument("--overwrite", action="store_true", help="replace settings that were edited on a machine")
    verify = command("verify", _verify, "wait until machines are healthy and use their certificates; promote learners")
    for parser in (install, verify):
        parser.add_argument("names", nargs="*", metavar="NAME", help="default: all machines")
    command("add", _add, "add a machine").add_argument("machine", metavar="NAME=ADDRESS")
    command("replace", _replace, "replace a machine that is down").add_argument("machine", metavar="NAME[=ADDRESS]")
    command("remove", _remove, "stop a machine's services and remove it").add_argument("name", metavar="NAME")
    renew = command("renew", _renew, "issue new keys and certificates")
    add_host_option(renew)
    rotate = command("rotate-ca", _rotate, "replace the CAs in three steps")
    rotate.add_argument("step", choices=("trust", "issue", "finish"))
    rotate.add_argument("--only", choices=ROLES, help="rotate only this CA")
    for parser in (renew, rotate):
        text = "validity of new certificates; default: %(default)s"
        parser.add_argument("--days", type=_integer(1, CA_DAYS // 2), default=LEAF_DAYS, help=text)
    restore = command("restore-etcd", _restore, "recreate etcd after it has lost its quorum permanently")
    restore.add_argument("snapshot", nargs="?", type=Path, metavar="SNAPSHOT", help="default: start empty")
    restore.add_argument("--replace", action="append", default=[], metavar="NAME=ADDRESS", help="move a lost machine")
    etcdctl = command("etcdctl", _etcdctl, "run etcdctl against a healthy member")
    etcdctl.add_argument("arguments", nargs=argparse.REMAINDER, help="an etcdctl command, such as: member list")
