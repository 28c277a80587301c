"""Shared helpers for tests of the cluster status."""

import os
import re
import subprocess

from harness.cluster_case import ClusterCase
from harness.waiting import until
from local_cluster import ETCD_CLIENTS


class StatusCase(ClusterCase):
    etcdctl_options = ()

    def etcd_address(self, member="etcd-a"):
        return self.cluster.address(member, ETCD_CLIENTS)

    def try_etcdctl(self, *arguments, stdin=""):
        command = ["etcdctl", "--endpoints", self.etcd_address(), "--command-timeout", "60s", "--dial-timeout", "60s"]
        environment = {**os.environ, "ETCDCTL_API": "3"}
        return subprocess.run(
            [*command, *self.etcdctl_options, *arguments], capture_output=True, text=True, env=environment, input=stdin
        )

    def etcdctl(self, *arguments, stdin=""):
        ran = self.try_etcdctl(*arguments, stdin=stdin)
        self.assertEqual(ran.returncode, 0, ran.stderr)
        return ran.stdout

    def await_status(self, code, *phrases, at=""):
        """Returns the first status text with this exit code and all phrases. `at` selects a broker's own view."""
        seen = [""]

        def matches():
            ran = self.cluster.penstock("cluster", "status", *(["--own-view"] if at else []), at=at)
            seen[0] = ran.stdout + ran.stderr
            return ran.returncode == code and all(phrase in ran.stdout for phrase in phrases)

        try:
            until(f"the status exits with {code} and has {phrases}", matches)
        except Exception as error:
            error.add_note(seen[0])
            raise
        return seen[0]

    def await_metric(self, name, pattern):
        until(f"{name} has the metric {pattern}", lambda: re.search(pattern, self.http(name, "/metrics")[1]))

    def restart(self, name, *options, replace=()):
        """`replace` maps words of the usual command to others."""
        self.cluster.end(name)
        self.cluster.launch(name, [*(dict(replace).get(word, word) for word in self.cluster.command(name)), *options])
        self.cluster.await_start(name)
