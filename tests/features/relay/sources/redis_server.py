from contextlib import ExitStack, closing
from importlib import import_module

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
            user relay on >{PASSWORD} ~* +eval +select +@read +@write
        """
        return ["redis-server", self.write("redis.conf", config)]

    def is_up(self) -> bool:
        try:
            return bool(self.client.ping())
        except redis.ConnectionError:
            return False
