"""Runs unmodified third-party clients. Each creates and empties the queues NAME-standard and NAME-ordered.fifo."""

import shutil
import sys
import tempfile
from pathlib import Path
from typing import ClassVar
from unittest import mock
from urllib.parse import urlsplit

from botocore.exceptions import ClientError

import aws
from harness.paths import BIN
from harness.tiers import main
from harness.waiting import until
from programs import HERE, build_go, maven_classpath, run, running
from signed import AccessFile
from sqs_cluster import SqsClusterCase

CLIENTS = HERE / "clients"


class ClientCase(SqsClusterCase):
    NAME: ClassVar[str]
    build: ClassVar[Path]

    @classmethod
    def setUpClass(cls) -> None:
        cls.build = Path(cls.enterClassContext(tempfile.TemporaryDirectory(prefix="penstock_sqs_")))

    def setUp(self) -> None:
        self.directory = Path(tempfile.mkdtemp(dir=self.build))

    def run_client(self, env: dict[str, str], ca_file: str | None) -> str:
        raise NotImplementedError

    def check(self, endpoint: str, credentials: aws.Credentials = aws.DUMMY, ca_file: str | None = None) -> None:
        if credentials != aws.DUMMY:
            with self.assertRaises(ClientError) as caught:
                self.client(endpoint, credentials._replace(secret_key="wrong"), ca_file=ca_file).list_queues()
            self.assertEqual(caught.exception.response["ResponseMetadata"]["HTTPStatusCode"], 403)
        self.sqs = self.client(endpoint, credentials, ca_file=ca_file)
        self.assertIn("passed", self.run_client(aws.environment(endpoint, credentials), ca_file).splitlines())
        for suffix in ("standard", "ordered.fifo"):
            url = self.sqs.get_queue_url(QueueName=f"{self.NAME}-{suffix}")["QueueUrl"]
            self.assertTrue(url.startswith(f"{endpoint}/"), url)
            until(lambda url=url: self.counts(url) == (0, 0, 0))

    def test_with_dummy_keys(self) -> None:
        self.check(self.start().endpoint)

    def test_with_tls_and_signatures(self) -> None:
        access, tls = AccessFile(self.directory), self.directory / "tls"
        run(BIN / "penstock", "tls", "init", tls)
        self.start(*access.options, "--tls.cert", f"{tls}/broker.pem", "--tls.key", f"{tls}/broker.key")
        self.check(f"https://127.0.0.1:{self.b.sqs_port}", access.credentials, f"{tls}/ca.pem")

    def test_with_signatures_through_a_follower_of_two_partitions(self) -> None:
        access = AccessFile(self.directory)
        cluster = self.make(*access.options, "--cluster.partitions", f"{self.NAME}-ordered*")
        token = ["--token-file", str(access.token_file)]
        self.enterContext(mock.patch.object(cluster, "client_options", return_value=token))
        cluster.start()
        cluster.begin()
        follower = self.others(*(cluster.await_well(partition=number) for number in range(2)))[0]
        self.check(cluster.endpoint(follower), access.credentials)


class Celery(ClientCase):
    NAME = "celery"

    def run_client(self, env: dict[str, str], ca_file: str | None) -> str:
        env["PYTHONPATH"] = f"{self.directory}:{CLIENTS}"
        if ca_file:
            env["AWS_CA_BUNDLE"] = ca_file
            # The worker's long polls trust only certifi's bundle.
            (self.directory / "certifi.py").write_text(f"def where(): return {ca_file!r}\n")
        worker = "-m celery --app celery_app worker --concurrency 1 --queues celery-standard,celery-ordered.fifo"
        self.enterContext(running(sys.executable, *worker.split(), env=env, cwd=self.directory))
        return run(sys.executable, CLIENTS / "celery_app.py", env=env, cwd=self.directory)


class Node(ClientCase):
    NAME = "node"

    @classmethod
    def setUpClass(cls) -> None:
        super().setUpClass()
        shutil.copytree(CLIENTS / "node", cls.build, dirs_exist_ok=True)
        run("npm", "ci", "--ignore-scripts", "--no-audit", "--no-fund", cwd=cls.build)

    def run_client(self, env: dict[str, str], ca_file: str | None) -> str:
        if ca_file:
            env["NODE_EXTRA_CA_CERTS"] = ca_file
        return run("node", self.build / "main.mjs", env=env)


class Go(ClientCase):
    NAME = "go"

    def run_client(self, env: dict[str, str], ca_file: str | None) -> str:
        if ca_file:
            env["AWS_CA_BUNDLE"] = ca_file
        return run(build_go(CLIENTS / "go", self.build), env=env)

    def test_the_program_passes_go_vet(self) -> None:
        run("go", "vet", "-C", CLIENTS / "go", ".")


class Spring(ClientCase):
    NAME = "spring"
    classpath: ClassVar[str]

    @classmethod
    def setUpClass(cls) -> None:
        super().setUpClass()
        cls.classpath = f"{cls.build}:{maven_classpath(CLIENTS / 'spring/pom.xml', cls.build)}"
        options = ("--release", "25", "-proc:none", "-Xlint:all,-classfile,-path", "-Werror")
        run("javac", *options, "-cp", cls.classpath, "-d", cls.build, CLIENTS / "spring/Main.java")

    def run_client(self, env: dict[str, str], ca_file: str | None) -> str:
        env["SPRING_CLOUD_AWS_SQS_ENDPOINT"] = env["AWS_ENDPOINT_URL"]
        options = ["-XX:TieredStopAtLevel=1", "-Xmx256m", "-cp", self.classpath]
        if ca_file:
            store = self.directory / "truststore"
            run("keytool", "-importcert", "-noprompt", "-file", ca_file, "-keystore", store, "-storepass", "changeit")
            options += [f"-Djavax.net.ssl.trustStore={store}", "-Djavax.net.ssl.trustStorePassword=changeit"]
        return run("java", *options, "Main", env=env)


class Symfony(ClientCase):
    NAME = "symfony"

    def run_client(self, env: dict[str, str], ca_file: str | None) -> str:
        host = urlsplit(env["AWS_ENDPOINT_URL"]).netloc
        dsn = f"sqs://{env['AWS_ACCESS_KEY_ID']}:{env['AWS_SECRET_ACCESS_KEY']}@{host}"
        if ca_file:
            return run("php", "-d", f"openssl.cafile={ca_file}", CLIENTS / "symfony.php", dsn, env=env)
        return run("php", CLIENTS / "symfony.php", f"{dsn}?sslmode=disable", env=env)


del ClientCase  # unittest would run the abstract class too.

if __name__ == "__main__":
    main()
