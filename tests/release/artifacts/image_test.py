"""Runs the image with runc, as docs/operations/docker.md runs it with Docker."""

import gzip
import json
import os
import sqlite3
import time
import unittest
from contextlib import closing
from pathlib import Path
from tempfile import TemporaryDirectory

from containers import Container, run, unpack
from release import SOURCE, UID, InstallationTest, artifact, debian_archive, give_to_user, http_get, wait_for_broker

WORKER = ("penstock-worker", "--config", "/etc/penstock/worker.yaml")


class Image(InstallationTest):
    def setUp(self) -> None:
        super().setUp()
        self.directory = Path(self.enterContext(TemporaryDirectory(prefix="penstock-image-")))
        self.installed_at = time.monotonic()
        self.bundle = unpack(artifact("*.oci.tar"), self.directory / "bundle")
        self.mounts = {"/work": self.work}
        # Docker initializes a named volume from the image, including its owner.
        for volume, target in {"data": "/var/lib/penstock", "backups": "/var/backups/penstock"}.items():
            self.mounts[target] = self.directory / volume
            run("cp", "--archive", f"{self.bundle}/rootfs{target}", self.mounts[target])

    def start(self, *args: str, netns: str | None = None, **env: str) -> Container:
        return self.enterContext(Container(self.bundle, args, env=env, mounts=self.mounts, netns=netns))

    def start_broker(self, *args: str) -> Container:
        broker = self.start(
            *args, PENSTOCK_INSECURE_ALLOW_PLAINTEXT="true", PENSTOCK_BACKUP__DIR="/var/backups/penstock"
        )
        wait_for_broker(broker)
        return broker

    def buildah(self, *args: str | Path) -> str:
        storage = [f"--root={self.directory}/storage", f"--runroot={self.directory}/run", "--storage-driver=vfs"]
        return run("buildah", *storage, *args).strip()

    def test_main_job_runs_without_root(self) -> None:
        broker = self.start_broker()
        worker = self.start(*WORKER, netns=broker.netns, PENSTOCK_ENDPOINT="localhost:7420")
        self.check_main_job(broker, self.installed_at)
        broker.run("penstock", "backup", "create")
        for container in (worker, broker):
            self.assertIn(f"Uid:\t{UID}\t{UID}", Path(f"/proc/{container.pid}/status").read_text())
            self.assertEqual(container.stop(), 0, container.log())

    def test_tasks_survive_a_kill_and_a_custom_command(self) -> None:
        broker = self.start_broker()
        task = broker.run("penstock", "enqueue", "mail", "mail.send").strip()
        broker.close()
        self.assertIn("mail.send", self.start_broker("penstock-broker").run("penstock", "task", "get", task))

    def test_relay_image_enqueues_an_outbox_row(self) -> None:
        broker = self.start_broker()
        self.bundle = unpack(artifact("*.relay-oci.tar"), self.directory / "relay")
        self.assertTrue((self.bundle / "rootfs/opt/penstock/lib/mariadb/caching_sha2_password.so").is_file())
        schema = self.start("penstock-relay", "schema", "sqlite")
        self.assertEqual(schema.wait(), 0, schema.log())
        with closing(sqlite3.connect(self.work / "shop.db")) as database:
            database.executescript(schema.log() + "INSERT INTO penstock_outbox (queue, type) VALUES ('orders', 't');")
        config = self.mounts["/etc/penstock/relay.yaml"] = self.work / "relay.yaml"
        config.write_text("sources: [{name: shop, sqlite: {path: /work/shop.db}}]\n")
        give_to_user(self.work)
        relay = self.start(netns=broker.netns, PENSTOCK_ENDPOINT="localhost:7420")
        relay.wait_until(lambda: "orders" in broker.run("penstock", "queue", "list"))
        self.assertEqual(len(broker.run("penstock", "task", "list", "--queue", "orders", "-o", "name").split()), 1)
        self.assertEqual(relay.stop(), 0, relay.log())

    def test_the_data_directory_is_a_volume(self) -> None:
        mounts = json.loads((self.bundle / "config.json").read_bytes())["mounts"]
        self.assertIn("/var/lib/penstock", [mount["destination"] for mount in mounts])

    def test_plaintext_is_off_by_default(self) -> None:
        broker = self.start()
        self.assertEqual(broker.wait(), 78)
        self.assertIn("TLS is not configured", broker.log())

    def test_tls_and_access_control(self) -> None:
        (self.work / "access.yaml").write_text('rules:\n  - {who: [ann], queues: ["*"], rights: [all]}\n')
        give_to_user(self.work)
        setup = self.start_broker()
        setup.run("penstock", "tls", "init", "/work/tls")
        token = setup.run("penstock", "access", "token", "create", "ann", "--file", "/work/access.yaml")
        (self.work / "token").write_text(token)
        setup.stop()
        broker = self.start(
            PENSTOCK_TLS__CERT="/work/tls/broker.pem",
            PENSTOCK_TLS__KEY="/work/tls/broker.key",
            PENSTOCK_ACCESS__FILE="/work/access.yaml",
        )
        wait_for_broker(broker)
        cli = ("penstock", "--endpoint", "localhost:7420", "--tls-ca", "/work/tls/ca.pem")
        self.assertIn("ann", broker.run(*cli, "--token-file", "/work/token", "access", "whoami"))
        self.assertIn("app.js", http_get(broker, "https://localhost:7423/", "--cacert", f"{self.work}/tls/ca.pem"))

    def test_profiles_have_function_names(self) -> None:
        broker = self.start_broker("penstock-broker", "--http.profiling")
        # The heap profiler samples allocations, so the broker has to hold some megabytes.
        (self.work / "payload").write_bytes(os.urandom(500_000))
        for _ in range(20):
            broker.run("penstock", "enqueue", "q", "t", "--file", "/work/payload")
        broker.run("penstock", "debug", "profile", "heap", "--file", "/work/heap.pb.gz")
        self.assertIn(b"penstock::", gzip.decompress((self.work / "heap.pb.gz").read_bytes()))

    def test_archive_loads_in_both_formats(self) -> None:
        archive = artifact("*.oci.tar")
        self.assertLess(archive.stat().st_size, 40e6)
        for transport in ("docker-archive", "oci-archive"):
            self.buildah("pull", f"{transport}:{archive}")
            names = self.buildah("images", "--format", "{{.Name}}:{{.Tag}}")
            self.assertEqual(names, f"localhost/penstock:{archive.name.split('-')[1]}")
            self.buildah("rmi", "--all")

    def test_dockerfile_starts_with_the_compile_stage_by_default(self) -> None:
        with self.assertRaisesRegex(AssertionError, "debian:12: image not known"):
            self.buildah("build", "--pull-never", "-f", SOURCE / "Dockerfile", self.work)

    def test_shell_image_runs_command_handlers(self) -> None:
        broker = self.start_broker()
        self.buildah("pull", f"oci-archive:{artifact('*.oci.tar')}")
        base = self.buildah("from", "scratch")
        self.buildah("add", base, debian_archive("trixie"), "/")
        self.buildah("config", "--env", "PATH=/usr/sbin:/usr/bin", base)
        self.buildah("commit", "--rm", base, "localhost/debian")
        dockerfile = SOURCE / "deploy/docker/shell.Dockerfile"
        options = ["--runtime=runc", "--network=none", "--pull-never", "--build-arg=BASE=localhost/debian"]
        archive = self.directory / "shell.tar"
        self.buildah("build", *options, "-f", dockerfile, "-t", f"oci-archive:{archive}:shell", dockerfile.parent)

        self.bundle = unpack(archive, self.directory / "shell")
        config = self.mounts["/etc/penstock/worker.yaml"] = self.work / "worker.yaml"
        config.write_text("queues: [words]\nhandlers:\n  - {type: upper, command: [sh, -c, 'id -un; tr a-z A-Z']}\n")
        worker = self.start(netns=broker.netns)
        result = broker.run("penstock", "enqueue", "words", "upper", "hello", "--wait", "--timeout", "5m")
        self.assertEqual(result.split(), ["penstock", "HELLO"])
        self.assertEqual(worker.stop(), 0, worker.log())


if __name__ == "__main__":
    unittest.main()
