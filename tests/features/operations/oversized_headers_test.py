#!/usr/bin/python3
"""Oversized headers after a malformed one fail only their call (CVE-2023-1428 in docs/operations/security.md)."""

import socket
from contextlib import suppress

import h2.config
import h2.connection
import h2.events
import h2.exceptions

from harness.broker import Case
from harness.tiers import main
from harness.waiting import LIMIT

REQUEST = {
    ":method": "POST",
    ":scheme": "http",
    ":path": "/penstock.v1.AdminService/GetStatus",
    ":authority": "localhost",
    "content-type": "application/grpc",
    "te": "trailers",
}


def call_status(port, headers):
    """Returns the call's grpc-status, or None if the broker resets the call or closes the connection."""
    connection = h2.connection.H2Connection(h2.config.H2Configuration(validate_outbound_headers=False))
    connection.initiate_connection()
    # gRPC sends more frames after the trailers of a rejected call.
    rejection = suppress(ConnectionResetError, h2.exceptions.StreamClosedError)
    with socket.create_connection(("127.0.0.1", port), LIMIT) as stream, rejection:
        stream.sendall(connection.data_to_send())
        while data := stream.recv(65536):
            for event in connection.receive_data(data):
                # gRPC applies its limit only once the client has acknowledged it.
                if isinstance(event, h2.events.RemoteSettingsChanged) and connection.highest_outbound_stream_id == 0:
                    connection.send_headers(1, list(headers.items()))
                    connection.send_data(1, bytes(5), end_stream=True)
                elif status := dict(getattr(event, "headers", [])).get(b"grpc-status"):
                    return int(status)
                elif isinstance(event, h2.events.StreamReset | h2.events.ConnectionTerminated):
                    return None
            stream.sendall(connection.data_to_send())
    return None


class OversizedHeaders(Case):
    def test_the_broker_rejects_the_call_and_keeps_serving(self):
        port = self.broker(dev=True).grpc_port
        for malformed in {"te": "x"}, {":scheme": "x"}, {"grpclb_client_stats": "x"}:
            with self.subTest(malformed):
                self.assertNotEqual(call_status(port, REQUEST | malformed | {"padding": "x" * 20_000}), 0)
                self.assertEqual(call_status(port, REQUEST), 0)


if __name__ == "__main__":
    main()
