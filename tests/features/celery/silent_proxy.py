"""A TCP proxy whose connections can go silent without closing."""

import contextlib
import select
import socket
import socketserver
import threading


class SilentProxy(socketserver.ThreadingTCPServer):
    daemon_threads = True
    request_queue_size = 64

    def __init__(self, target_port):
        super().__init__(("127.0.0.1", 0), _Connection)
        self.url = f"penstock://127.0.0.1:{self.server_address[1]}"
        self.target_port = target_port
        self.generation = 0
        self.drops_everything = False
        threading.Thread(target=self.serve_forever, daemon=True).start()

    def drop_responses(self):
        """Affects the connections that are open now. Their requests still reach the broker."""
        self.generation += 1

    def server_close(self):
        self.shutdown()
        super().server_close()


class _Connection(socketserver.BaseRequestHandler):
    def handle(self):
        proxy, client, generation = self.server, self.request, self.server.generation
        with contextlib.suppress(ConnectionError), socket.create_connection(("127.0.0.1", proxy.target_port)) as broker:
            while data := (source := select.select([client, broker], [], [])[0][0]).recv(65_536):
                if not proxy.drops_everything and (source is client or generation == proxy.generation):
                    (broker if source is client else client).sendall(data)
