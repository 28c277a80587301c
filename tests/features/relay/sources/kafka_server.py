import subprocess
from collections.abc import Iterable
from contextlib import ExitStack, closing
from importlib import import_module
from pathlib import Path
from typing import Any

from harness.messages import Json
from harness.ports import reserved_port
from harness.waiting import LIMIT, until
from server import PASSWORD, Server
from slow_link import slow_link

kafka = import_module("confluent_kafka")
kafka_admin = import_module("confluent_kafka.admin")
JAVA_FILES = Path(__file__).resolve().with_name("kafka")


class Kafka(Server):
    def prepare(self, stack: ExitStack) -> list[str]:
        goal = "org.apache.maven.plugins:maven-dependency-plugin:3.11.0:build-classpath"
        classpath = self.directory / "classpath"
        subprocess.check_call(["mvn", "-q", "-B", "-f", JAVA_FILES / "pom.xml", goal, f"-Dmdep.outputFile={classpath}"])
        self.java = ["java", "-Xmx512m", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1", "-cp", classpath.read_text()]
        self.brokers = f"127.0.0.1:{self.port}"
        self.settings: Json = {"bootstrap.servers": self.brokers, "log_level": 0}
        self.controller = controller = f"127.0.0.1:{stack.enter_context(reserved_port())}"
        distant = stack.enter_context(reserved_port())
        self.distant_brokers = f"127.0.0.1:{stack.enter_context(slow_link(distant, round_trip=0.02))}"
        direct = f"PLAINTEXT://{self.brokers},SASL_SSL://localhost:{self.tls_port},CONTROLLER://{controller}"
        oauth = 'oauthbearer.OAuthBearerLoginModule required unsecuredLoginStringClaim_sub="kafka"'
        keystore = self.write(
            "keystore.pem", (self.tls / "broker.key").read_text() + (self.tls / "broker.pem").read_text()
        )
        listener, security = "listener.name.sasl_ssl", "org.apache.kafka.common.security"
        text = f"""
            process.roles=broker,controller
            node.id=1
            log.dirs={self.directory}/data
            controller.quorum.voters=1@{controller}
            controller.listener.names=CONTROLLER
            listeners={direct},DISTANT://127.0.0.1:{distant}
            advertised.listeners={direct},DISTANT://{self.distant_brokers}
            listener.security.protocol.map=PLAINTEXT:PLAINTEXT,SASL_SSL:SASL_SSL,CONTROLLER:PLAINTEXT,DISTANT:PLAINTEXT
            sasl.enabled.mechanisms=PLAIN,SCRAM-SHA-256,OAUTHBEARER
            {listener}.oauthbearer.sasl.jaas.config={security}.{oauth};
            {listener}.plain.sasl.jaas.config={security}.plain.PlainLoginModule required user_relay="{PASSWORD}";
            {listener}.scram-sha-256.sasl.jaas.config={security}.scram.ScramLoginModule required;
            {listener}.ssl.client.auth=required
            ssl.keystore.type=PEM
            ssl.keystore.location={keystore}
            ssl.truststore.type=PEM
            ssl.truststore.location={self.tls}/ca.pem
            auto.create.topics.enable=false
            message.max.bytes=8000000
            group.initial.rebalance.delay.ms=0
            group.min.session.timeout.ms=1000
            log.cleaner.backoff.ms=500
            log.cleaner.dedupe.buffer.size=4000000
            offsets.topic.num.partitions=1
            offsets.topic.replication.factor=1
            transaction.state.log.num.partitions=1
            transaction.state.log.replication.factor=1
            transaction.state.log.min.isr=1
        """
        config = self.write("server.properties", text + self.overrides())
        user = f"SCRAM-SHA-256=[name=relay,password={PASSWORD}]"
        self.run("kafka.tools.StorageTool", "format", "-t", "cGVuc3RvY2sta2Fma2EtMQ", "-c", config, "--add-scram", user)
        return [*self.java, "kafka.Kafka", config]

    def overrides(self) -> str:
        """Lines that replace those of a single server's configuration."""
        return ""

    def is_up(self) -> bool:
        return "Kafka Server started" in (self.directory / "output").read_text()

    def run(self, *arguments: str) -> None:
        done = subprocess.run([*self.java, *arguments], capture_output=True, text=True)
        assert done.returncode == 0, done.stdout + done.stderr

    def administer(self, method: str, request: Any, topic: str, partitions: int) -> None:
        """Waits until the topic has this number of partitions."""
        admin = kafka_admin.AdminClient(self.settings)
        getattr(admin, method)([request], operation_timeout=50)[topic].result()
        until(lambda: len(admin.list_topics(topic, timeout=LIMIT).topics[topic].partitions) == partitions)

    def create(self, topic: str, partitions: int = 1, config: Json | None = None, replicas: int = 1) -> None:
        request = kafka_admin.NewTopic(topic, partitions, replicas, config=config or {})
        self.administer("create_topics", request, topic, partitions)

    def grow(self, topic: str, partitions: int) -> None:
        self.administer("create_partitions", kafka_admin.NewPartitions(topic, partitions), topic, partitions)

    def delete(self, topic: str) -> None:
        self.administer("delete_topics", topic, topic, 0)

    def expire(self, topic: str, before: int) -> None:
        self.run(str(JAVA_FILES / "DeleteRecords.java"), self.brokers, topic, str(before))

    def produce(
        self, topic: str, values: Iterable[bytes | None], codec: str = "none", batch: int = 10_000, **fields: Any
    ) -> None:
        """`batch` is the maximum number of records in a record batch."""
        errors: list[Any] = []
        settings = {
            "max.in.flight": 1,
            "message.max.bytes": 8_000_000,
            "compression.type": codec,
            "batch.num.messages": batch,
        }
        producer = kafka.Producer(self.settings | settings | {"queue.buffering.max.messages": 5_000_000})
        producer.list_topics(topic, timeout=LIMIT)
        for value in values:
            producer.produce(topic, value, on_delivery=lambda error, _: errors.append(error), **fields)
        assert producer.flush(LIMIT) == 0 and set(errors) == {None}, set(errors)

    def spread(self, topic: str, values: Iterable[bytes], partitions: int, **fields: Any) -> None:
        """Sends the values to the partitions in turn."""
        errors: list[Any] = []
        producer = kafka.Producer(self.settings | {"max.in.flight": 1})
        for i, value in enumerate(values):
            producer.produce(
                topic, value, partition=i % partitions, on_delivery=lambda error, _: errors.append(error), **fields
            )
        assert producer.flush(LIMIT) == 0 and set(errors) == {None}, set(errors)

    def read(self, topic: str, count: int, partition: int = 0) -> list[Any]:
        with closing(kafka.Consumer(self.settings | {"group.id": "test", "enable.auto.commit": False})) as consumer:
            consumer.assign([kafka.TopicPartition(topic, partition, 0)])
            return list(consumer.consume(count, LIMIT))

    def read_all(self, topic: str) -> list[Any]:
        settings = {"group.id": "test", "enable.auto.commit": False, "enable.partition.eof": True}
        records = []
        with closing(kafka.Consumer(self.settings | settings)) as consumer:
            consumer.assign([kafka.TopicPartition(topic, 0, 0)])
            while not (record := consumer.poll(LIMIT)).error():
                records.append(record)
        assert record.error().code() == kafka.KafkaError._PARTITION_EOF, record.error()
        return records

    def committed(self, group: str, topic: str) -> int:
        with closing(kafka.Consumer(self.settings | {"group.id": group})) as consumer:
            return int(consumer.committed([kafka.TopicPartition(topic, 0)], LIMIT)[0].offset)
