#!/usr/bin/python3
"""--check-config for Kafka, Redis and RabbitMQ. It connects to nothing."""

from harness.messages import Json
from harness.tiers import main
from relay_case import RelayCase

KAFKA: Json = {"brokers": "127.0.0.1:1", "topic": "t"}
OAUTH: Json = {"security.protocol": "sasl_ssl", "sasl.mechanism": "OAUTHBEARER"}
LIST: Json = {"url": "redis://127.0.0.1:1", "list": "l"}
AMQP: Json = {"url": "amqps://user@[::1]:1/%2f", "queue": "a"}


def named(*sources: Json) -> list[Json]:
    return [{"name": f"s{i}", "queue": "q", "type": "t"} | source for i, source in enumerate(sources)]


class Options(RelayCase):
    def test_valid_entries(self) -> None:
        handlers = [{"type": "k", "kafka": KAFKA}, {"type": "a", "amqp": {"url": AMQP["url"]}}]
        checked = self.check_config(
            *named({"kafka": KAFKA}, {"redis": LIST}, {"amqp": AMQP}), queues=["q"], handlers=handlers
        )
        self.assertEqual(checked.returncode, 0, checked.stderr)

    def test_all_errors_are_reported_without_secrets(self) -> None:
        cases: list[tuple[Json, str]] = [
            ({"kafka": KAFKA, "type": ""}, "type: is required"),
            ({"kafka": KAFKA, "key_header": "k", "fifo": False}, "requires fifo"),
            ({"kafka": KAFKA | {"topic": "^orders.*"}}, "topic: must be"),
            ({"kafka": KAFKA | {"properties": {"no.such": 1}}}, "No such configuration property"),
            ({"kafka": KAFKA | {"properties": {"topic.acks": 0}}}, "managed by the relay"),
            ({"kafka": KAFKA | {"properties": {"sasl.password": "hunter2"}}}, "is a secret"),
            ({"kafka": KAFKA | {"properties": {"ssl.ca.location": "ca.pem"}}}, "has no effect"),
            ({"kafka": KAFKA | {"properties": OAUTH}}, "set sasl.oauthbearer.method to oidc"),
            ({"kafka": KAFKA | {"property_files": {"security.protocol": self.file("hunter2")}}}, "is invalid"),
            ({"kafka": KAFKA | {"property_files": {"sasl.password": "hunter2"}}}, "in property_files.sasl.password"),
            ({"redis": LIST | {"password_file": "hunter2"}}, "cannot read the file in password_file"),
            ({"redis": LIST | {"stream": "s"}}, "either stream or list"),
            ({"redis": LIST, "type_header": "h"}, "does not apply to lists"),
            ({"redis": LIST | {"url": "redis://:hunter2@127.0.0.1:1"}}, "password must be"),
            ({"redis": LIST | {"url": "redis://:%hunter2@127.0.0.1:1"}}, "invalid URL"),
            ({"redis": LIST | {"url": "redis://127.0.0.1:1?password=hunter2"}}, "invalid URL"),
            ({"redis": LIST | {"tls": {"ca": "ca.pem"}}}, "require a URL with rediss://"),
            ({"amqp": AMQP | {"tls": {"ca": "/nonexistent"}}}, "cannot load tls.ca"),
            ({"amqp": AMQP | {"rejects_queue": "a"}}, "must differ"),
            ({"amqp": AMQP | {"queue": "a" * 256}}, "at most 255 bytes"),
        ]
        checked = self.check_config(*named(*(source for source, _ in cases)))
        self.assertEqual(checked.returncode, 78)
        for i, (_, problem) in enumerate(cases):
            self.assertRegex(checked.stderr, rf"relay.yaml:\d+: sources\[{i}\].*{problem}")
        self.assertNotIn("hunter2", checked.stdout + checked.stderr)


if __name__ == "__main__":
    main()
