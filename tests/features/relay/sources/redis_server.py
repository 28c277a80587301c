from contextlib import ExitStack, closing
from importlib import import_module

from harness.ports import reserved_port
from harness.waiting import until
from server import PASSWORD, Server

redis = import_module("redis")


class Redis(Server):
    def prepare(self, stack: ExitStack) -> list[str]:
        self.url = f"redis://127.0.0.1:{self.port}"
        self.client = stack.enter_context(closing(redis.Redis("127.0.0.1", self.port)))
        config = f"""
            bind 127.0.0.1 127.0.0.2
            port {self.port}
            tls-port {self.tls_port}
            tls-ca-cert-file {self.tls}/ca.pem
            tls-cert-file {self.tls}/broker.pem
            tls-key-file {self.tls}/broker.key
            appendonly yes
            auto-aof-rewrite-percentage 0
            save ""
            repl-diskless-sync-delay 0
            user relay on >{PASSWORD} ~* +eval +select +@read +@write
        """
        return ["redis-server", self.write("redis.conf", config)]

    def is_up(self) -> bool:
        try:
            return bool(self.client.ping())
        except redis.ConnectionError:
            return False

    def follow(self, primary: "Redis") -> None:
        self.client.slaveof("127.0.0.1", primary.port)
        until(lambda: self.client.info("replication")["master_link_status"] == "up")


class RedisCluster(Redis):
    """A cluster with one shard."""

    def __init__(self, stack: ExitStack) -> None:
        super().__init__(stack)
        self.client.execute_command("CLUSTER", "ADDSLOTSRANGE", 0, 16383)
        until(lambda: b"state:ok" in self.client.execute_command("CLUSTER", "INFO"))

    def prepare(self, stack: ExitStack) -> list[str]:
        port = stack.enter_context(reserved_port())
        return [*super().prepare(stack), "--cluster-enabled", "yes", "--cluster-port", str(port)]
