import hashlib
import json
import socket
import subprocess
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager, suppress
from importlib import import_module
from typing import Any

from harness.broker import b64
from harness.ports import reserved_port
from harness.waiting import until
from server import PASSWORD, Server

pika = import_module("pika")
HEARTBEAT_SECONDS = 5


def listens(port: int) -> bool:
    with socket.socket() as probe:
        return probe.connect_ex(("127.0.0.1", port)) == 0


class RabbitMq(Server):
    def prepare(self, stack: ExitStack) -> list[str]:
        self.url = f"amqp://127.0.0.1:{self.port}"
        users = {"guest": "guest", "relay": PASSWORD, "reader": PASSWORD, "minimal": PASSWORD}
        restrictions = {
            "reader": {"configure": "^$", "write": "^$"},
            "minimal": {
                "configure": r"^\w+\.(rejects|penstock-owner|penstock-lock)$",
                "write": r"^amq\.default$",
                "read": r"^\w+$",
            },
        }
        hashes = {name: b64(b"salt" + hashlib.sha256(f"salt{word}".encode()).digest()) for name, word in users.items()}
        definitions = {
            "vhosts": [{"name": "/"}, {"name": "old"}],
            "users": [
                {
                    "name": name,
                    "password_hash": hashes[name],
                    "hashing_algorithm": "rabbit_password_hashing_sha256",
                    "tags": "",
                }
                for name in users
            ],
            "permissions": [
                {"user": name, "vhost": vhost, "configure": ".*", "read": ".*", "write": ".*"}
                | restrictions.get(name, {})
                for name in users
                for vhost in ("/", "old")
            ],
        }
        config = {
            "listeners.tcp.1": f"127.0.0.1:{self.port}",
            "listeners.ssl.1": f"127.0.0.1:{self.tls_port}",
            "listeners.ssl.2": f"127.0.0.2:{self.tls_port}",
            "ssl_options.cacertfile": self.tls / "ca.pem",
            "ssl_options.certfile": self.tls / "broker.pem",
            "ssl_options.keyfile": self.tls / "broker.key",
            "ssl_options.verify": "verify_peer",
            "ssl_options.fail_if_no_peer_cert": "true",
            "auth_mechanisms.1": "PLAIN",
            "auth_mechanisms.2": "EXTERNAL",
            "ssl_cert_login_from": "common_name",
            "heartbeat": HEARTBEAT_SECONDS,
            "load_definitions": self.write("definitions.json", json.dumps(definitions)),
        }
        epmd_port = stack.enter_context(reserved_port())
        self.environment |= {
            "HOME": str(self.directory),
            "ERL_EPMD_ADDRESS": "127.0.0.1",
            "ERL_EPMD_PORT": str(epmd_port),
            "ERL_FLAGS": "+S 1 +sbwt none +sbwtdcpu none +sbwtdio none -kernel inet_dist_use_interface {127,0,0,1}",
            "RABBITMQ_NODENAME": "test@localhost",
            "RABBITMQ_DIST_PORT": str(stack.enter_context(reserved_port())),
            "RABBITMQ_MNESIA_BASE": f"{self.directory}/data",
            "RABBITMQ_LOG_BASE": f"{self.directory}/log",
            "RABBITMQ_CONF_ENV_FILE": self.write("env.conf", ""),
            "RABBITMQ_ENABLED_PLUGINS_FILE": self.write("plugins", "[rabbitmq_auth_mechanism_ssl].\n"),
            "RABBITMQ_CONFIG_FILE": self.write("rabbitmq.conf", "".join(f"{k} = {v}\n" for k, v in config.items())),
        }
        # Erlang would otherwise leave a daemon behind.
        epmd = stack.enter_context(subprocess.Popen(["epmd"], env=self.environment))
        stack.callback(epmd.kill)
        until(lambda: listens(epmd_port))
        return ["/usr/lib/rabbitmq/bin/rabbitmq-server"]

    def is_up(self) -> bool:
        try:
            with self.channel():
                return listens(self.tls_port)
        except pika.exceptions.AMQPConnectionError:
            return False

    @contextmanager
    def channel(self, vhost: str = "/") -> Iterator[Any]:
        with pika.BlockingConnection(pika.ConnectionParameters("127.0.0.1", self.port, vhost, heartbeat=0)) as link:
            yield link.channel()

    def control(self, *arguments: str) -> None:
        subprocess.check_output(["/usr/lib/rabbitmq/bin/rabbitmqctl", *arguments], env=self.environment)

    def declare(self, queue: str, arguments: dict[str, Any] | None = None) -> None:
        with self.channel() as channel:
            channel.queue_declare(queue, durable=True, arguments=arguments)

    def delete(self, queue: str) -> None:
        with self.channel() as channel:
            channel.queue_delete(queue)

    def publish(self, queue: str, *bodies: bytes, **properties: Any) -> None:
        with self.channel() as channel:
            channel.tx_select()
            for body in bodies:
                channel.basic_publish("", queue, body, pika.BasicProperties(delivery_mode=2, **properties))
            channel.tx_commit()

    def take(self, queue: str) -> tuple[Any, bytes]:
        """Waits for a message, and returns its properties and body."""
        with self.channel() as channel:
            _, properties, body = until(lambda: (got := channel.basic_get(queue, auto_ack=True))[0] and got)
            return properties, body

    def await_heartbeat_timeout(self) -> None:
        """Returns when the server has dropped a connection that stays silent for longer than the relay may."""
        log = self.directory / "log/test@localhost.log"
        heartbeat = HEARTBEAT_SECONDS + 2
        silent = pika.BlockingConnection(pika.ConnectionParameters("127.0.0.1", self.port, heartbeat=heartbeat))
        until(lambda: f"missed heartbeats from client, timeout: {heartbeat}s" in log.read_text())
        with suppress(pika.exceptions.AMQPError):
            silent.close()
