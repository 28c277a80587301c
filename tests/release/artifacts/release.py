"""The artifacts under test, clean Debian systems, and the checks that every installation must pass."""

import json
import os
import shutil
import subprocess
import time
import unittest
from pathlib import Path
from tempfile import TemporaryDirectory

from containers import Container, run

SOURCE = Path(__file__).resolve().parents[3]
BUILD = Path(os.environ["PENSTOCK_BUILD"]).resolve()
ARTIFACTS = Path(os.environ.get("PENSTOCK_ARTIFACTS") or BUILD / "tests/artifacts").resolve()
UID = 65532
DEMO_FILES = ("catch2", "ctest", "googletest", "node", "pytest", "surefire")


def artifact(pattern: str) -> Path:
    (file,) = ARTIFACTS.glob(pattern)
    return file


def debian_archive(suite: str) -> Path:
    """A minimal Debian system with what Node.js needs, cached for a week."""
    archive = SOURCE / f"build/minimal-{suite}.tar"
    if not archive.exists() or time.time() - archive.stat().st_mtime > 7 * 86_400:
        archive.parent.mkdir(exist_ok=True)
        mirror = run("apt-get", "indextargets", "--format", "$(REPO_URI)", "Label: Debian").split()[:1]
        partial = archive.with_suffix(".partial.tar")
        options = ["--variant=minbase", "--include=libatomic1,tzdata", "--dpkgopt=force-unsafe-io"]
        run("mmdebstrap", *options, suite, partial, *mirror)
        partial.rename(archive)
    return archive


def give_to_user(directory: Path) -> None:
    run("chown", "-R", f"{UID}:{UID}", directory)


def http_get(container: Container, url: str, *options: str) -> str:
    """Requests a URL in the container's network. Returns an empty string on failure."""
    command = ["nsenter", f"--net={container.netns}", "curl", "--silent", "--fail", "--noproxy", "*", *options, url]
    return subprocess.run(command, capture_output=True, encoding="utf-8").stdout


def wait_for_broker(broker: Container) -> None:
    broker.wait_until(lambda: http_get(broker, "http://127.0.0.1:7421/readyz"))


class InstallationTest(unittest.TestCase):
    """Gives each test a directory with the demo's input files, which containers mount as /work."""

    def setUp(self) -> None:
        self.work = Path(self.enterContext(TemporaryDirectory(prefix="penstock-work-")))
        for name in DEMO_FILES:
            shutil.copy(SOURCE / f"tests/testdata/junit/{name}.xml", self.work)
        give_to_user(self.work)

    def check_main_job(self, broker: Container, installed_at: float) -> None:
        """Runs the demo's job: one report for all files, and one for each. Then loads the dashboard."""
        for title, names in {"all": DEMO_FILES, **{name: (name,) for name in DEMO_FILES}}.items():
            files = [word for name in names for word in ("--attach", f"/work/{name}.xml")]
            payload = json.dumps({"title": f"Run of {title}"})
            task = broker.run(
                "penstock", "enqueue", "reports", "report.generate", payload, *files, "-o", "name"
            ).strip()
            broker.run("penstock", "task", "wait", task, "--timeout", "5m")
            if title == "all":
                print(f"{self.id()}: {time.monotonic() - installed_at:.1f} s to the first completed task", flush=True)
            self.assertIn(f"Run of {title}", broker.run("penstock", "task", "download", task, "report.html"))

        self.assertIn("app.js", http_get(broker, "http://localhost:7423/"))
        script = (BUILD / "broker/dashboard/files/app.js").read_text(encoding="utf-8")
        self.assertTrue(http_get(broker, "http://localhost:7423/app.js") == script, "the dashboard's script differs")
        broker.run("penstock", "schedule", "create", "s", "q", "t", "--cron", "0 3 * * *", "--zone", "Europe/Berlin")
