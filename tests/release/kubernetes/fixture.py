"""The base class of tests that run the chart's pods under a real control plane."""

import itertools
import os
import tempfile
import threading
import unittest
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager
from functools import partial
from pathlib import Path

from control_plane import ControlPlane
from kubelet import Kubelet, Pod
from network import Network
from release import Release
from tools import eventually

CLUSTER_TLS = "cluster.tls.secretName=penstock-cluster-tls"


class KubernetesTest(unittest.TestCase):
    directory: Path
    api: ControlPlane
    kubelet: Kubelet

    @classmethod
    def setUpClass(cls) -> None:
        os.umask(0o022)
        stack = cls.enterClassContext(ExitStack())
        cls.directory = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="penstock_kubernetes_")))
        bucket = cls.directory / "bucket"
        bucket.mkdir()
        bucket.chmod(0o777)
        os.environ["PENSTOCK_BUCKET"] = str(bucket)
        cls.api = ControlPlane(stack, cls.directory)
        cls.kubelet = Kubelet(cls.api, Network(stack, cls.directory, cls.api), cls.directory)
        stack.callback(cls.kubelet.close)

    @contextmanager
    def release(self, namespace: str) -> Iterator[Release]:
        release = Release(self.api, self.kubelet, self.directory / namespace)
        try:
            yield release
        except Exception as error:
            error.add_note(release.diagnostics())
            raise
        finally:
            self.kubelet.down.clear()
            release.uninstall()

    def hold_task(self, release: Release) -> tuple[str, Pod]:
        """Starts a task that runs until its worker has the file /tmp/go."""
        task = release.enqueue("mail", "held", "--max-attempts=1", task_type="hold")
        eventually("the task runs", lambda: release.execute("penstock-worker-mail", "cat", "/tmp/starts"))
        return task, release.pods("penstock-worker-mail")[0]

    @contextmanager
    def no_task_is_lost(self, release: Release) -> Iterator[None]:
        """Keeps one task running, and enqueues others through the Service."""
        held, worker = self.hold_task(release)
        acknowledged = {held}
        done = threading.Event()

        def produce() -> None:
            for number in itertools.count():
                command = ("penstock", "enqueue", "mail", "upper", "x", f"--request-id={number}")
                enqueue = partial(release.execute, "penstock-worker-client", *command, f"-e{release.service}:7420")
                acknowledged.add(eventually("an enqueue succeeds", enqueue).strip())
                if done.wait(1):
                    return

        with ThreadPoolExecutor() as pool:
            producer = pool.submit(produce)
            try:
                yield
            finally:
                done.set()
            producer.result()
        worker.execute("touch", "/tmp/go")
        eventually("all tasks have finished", lambda: not release.tasks("--state=available,running,retryable"))
        self.assertEqual(release.tasks("--queue=mail", "--state=completed"), acknowledged)
        self.assertEqual(worker.execute("cat", "/tmp/starts"), "started\n")
        self.assertEqual(worker.exit_codes, [])
        print(f"{len(acknowledged)} tasks were acknowledged and completed")
