"""Installs the tarball, the wheels and the npm packages on Debian 12 and 13, without root, a compiler or a network."""

import json
import re
import shutil
import time
import unittest
from pathlib import Path
from tempfile import TemporaryDirectory

from containers import Container, run
from release import ARTIFACTS, SOURCE, UID, InstallationTest, artifact, debian_archive, http_get, wait_for_broker

PYTHON = "3.15"
PYTEST_FILE = """
import penstock

def test_fixture(penstock_broker):
    worker = penstock.Worker(queues=["mail"])

    @worker.task("mail.remind")
    def remind() -> str:
        return "reminded"

    with worker:
        task = remind.options(delay=86_400).enqueue()
        penstock_broker.advance(86_400)
        assert task.wait() == "reminded"
"""


def code_block(page: str, containing: str) -> str:
    blocks: list[str] = re.findall(r"^```\w+\n(.*?)^```", (SOURCE / page).read_text(encoding="utf-8"), re.M | re.S)
    (block,) = (block for block in blocks if containing in block)
    return block


class Debian12(InstallationTest):
    suite = "bookworm"
    bundle: Path

    @classmethod
    def setUpClass(cls) -> None:
        cls.bundle = Path(cls.enterClassContext(TemporaryDirectory(prefix="penstock-debian-")))
        root = cls.bundle / "rootfs"
        root.mkdir()
        run("tar", "-xf", debian_archive(cls.suite), "-C", root)
        run("runc", "spec", "--bundle", cls.bundle)
        spec = json.loads((cls.bundle / "config.json").read_bytes())
        spec["process"].update(user={"uid": UID, "gid": UID}, cwd="/work")
        spec["process"]["env"] += ["HOME=/work", "PIP_NO_INDEX=1", "PIP_FIND_LINKS=/wheels", "npm_config_offline=true"]
        (cls.bundle / "config.json").write_text(json.dumps(spec))

        # Debian's own Node.js and Python are too old for the libraries.
        shutil.copy(run("node", "--print", "process.execPath").strip(), root / "usr/local/bin")
        npm = Path(run("sh", "-c", "command -v npm").strip()).resolve().parents[1]
        shutil.copytree(npm, root / "usr/local/lib/npm")
        (root / "usr/local/bin/npm").symlink_to("../lib/npm/bin/npm-cli.js")
        python = Path(run(SOURCE / "tests/support/conda_env", "python", f"python={PYTHON}", "pip").strip(), "python3")
        shutil.copytree(python.parents[1], root / "opt/python", symlinks=True)
        (root / "usr/local/bin/python3").symlink_to("/opt/python/bin/python3")
        options = ["--only-binary=:all:", f"--dest={root}/wheels"]
        run(python, "-m", "pip", "download", *options, "grpcio", "protobuf", "pytest")

    def start(self, *args: str, path: str = "/work/bin", netns: str | None = None) -> Container:
        mounts = {"/work": self.work, "/work/build/packages": ARTIFACTS}
        env = {"PATH": f"{path}:/usr/local/bin:/usr/bin"}
        return self.enterContext(Container(self.bundle, args, env=env, mounts=mounts, netns=netns))

    def shell(self, script: str) -> str:
        container = self.start("bash", "-ec", script)
        self.assertEqual(container.wait(), 0, container.log())
        return container.log()

    def check_programs(self, path: str, prefix: str, installed_at: float) -> None:
        broker = self.start("penstock-broker", path=path)
        wait_for_broker(broker)
        config = f"{prefix}/share/penstock/worker.yaml"
        broker.run("penstock-worker", "--config", config, "--check-config")
        worker = self.start("penstock-worker", "--config", config, path=path, netns=broker.netns)
        self.check_main_job(broker, installed_at)
        for container in (worker, broker):
            # Process 1 is the program itself, and takes only the C runtime from the system.
            maps = Path(f"/proc/{container.pid}/maps").read_text()
            self.assertIn(f"{prefix}/lib/libgrpc.so", maps)
            self.assertIn(f"{prefix}/lib/libstdc++.so", maps)
            from_system = set(re.findall(r" /usr/lib/\S*/lib(\S+)\.so", maps))
            self.assertEqual(from_system - {"dl", "pthread", "resolv"}, {"c", "m", "gcc_s"})
            self.assertEqual(container.stop(), 0, container.log())

        for name in ("deploy", "tests/testdata/junit"):
            shutil.copytree(SOURCE / name, self.work / "source" / name)
        self.assertIn("7 of 7 reports", self.shell(f"PATH={path}:$PATH source/deploy/demo --installed"))

    def install_tarball(self) -> None:
        self.shell(code_block("deploy/README.md", "tar -x"))
        self.shell("mv penstock 'moved hère' && mkdir bin && ln -s /work/moved*/bin/* bin")

    def test_tarball_runs_after_a_move_and_through_symlinks(self) -> None:
        start = time.monotonic()
        self.install_tarball()
        self.check_programs("/work/bin", "/work/moved hère", start)

    def test_tarball_serves_tls(self) -> None:
        self.install_tarball()
        self.shell("penstock tls init tls")
        broker = self.start("penstock-broker", "--tls.cert", "tls/broker.pem", "--tls.key", "tls/broker.key")
        wait_for_broker(broker)
        broker.run("penstock", "--endpoint", "localhost:7420", "--tls-ca", "tls/ca.pem", "enqueue", "q", "t")
        self.assertIn("app.js", http_get(broker, "https://localhost:7423/", "--cacert", f"{self.work}/tls/ca.pem"))

    def test_tarball_serves_the_go_test_kit(self) -> None:
        self.install_tarball()
        run("go", "test", "-c", "-o", self.work / "kit.test", "./penstocktest", cwd=SOURCE / "client/go")
        self.assertIn(
            "--- PASS: TestAQueueAgreesWithARealBroker", self.shell("./kit.test -test.v -test.run RealBroker")
        )

    def test_wheels(self) -> None:
        start = time.monotonic()
        self.shell(code_block("deploy/README.md", "pip install"))
        self.check_programs("/work/.venv/bin", f"/work/.venv/lib/python{PYTHON}/site-packages/penstock_bin", start)

        # The virtual environment is not activated, as in an IDE.
        (self.work / "test_mail.py").write_text(PYTEST_FILE)
        self.assertIn("1 passed", self.shell(".venv/bin/pip install pytest && .venv/bin/pytest test_mail.py"))
        self.assertIn(
            "cannot find /other", self.shell("! PENSTOCK_BROKER_PROGRAM=/other .venv/bin/pytest test_mail.py")
        )
        self.shell(f".venv/bin/pip install --target app build/packages/{artifact('*_bin-*.whl').name}")
        self.shell("app/penstock_bin/bin/penstock-broker --version")

    def test_npm_packages(self) -> None:
        start = time.monotonic()
        self.shell("export npm_config_ignore_scripts=true\n" + code_block("deploy/README.md", "npm install"))
        self.check_programs("/work/node_modules/.bin", "/work/node_modules/penstock-queue-bin", start)

        # Without npm, node_modules/.bin is not in PATH.
        (self.work / "test").mkdir()
        (self.work / "test/mail.mjs").write_text(code_block("client/typescript/docs/testing.md", "TestBroker.start"))
        self.assertIn("pass 1", self.shell("cd / && node --test /work/test/mail.mjs"))
        self.assertIn("cannot start /other", self.shell("! PENSTOCK_BROKER_PROGRAM=/other node --test test/mail.mjs"))


class Debian13(Debian12):
    suite = "trixie"


if __name__ == "__main__":
    unittest.main()
