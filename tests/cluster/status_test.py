#!/usr/bin/env python3
"""Exit code 0 of `penstock cluster status` means that a broker leads and that any one machine may fail."""

import json
import re
import signal
import unittest
import urllib.request

from harness.cluster_case import PATIENT
from harness.waiting import until
from local_cluster import ETCD_PEERS
from status_case import StatusCase


class Basics(StatusCase):
    def test_a_dead_etcd_member_and_too_few_brokers(self):
        cluster = self.begin(*PATIENT, members=3)
        self.await_status(0, "note: the whole cluster is on loopback", *cluster.members)
        leader = cluster.await_well()
        first, second = self.others(leader)

        cluster.end("etcd-c")
        dead = self.etcd_address("etcd-c")
        self.await_status(1, f"! etcd member etcd-c at {dead} is unavailable")
        self.await_metric(first, rf'etcd_member_healthy{{address="{dead}",id="\w+"}} 0')
        members = {member["name"]: member for member in cluster.view(leader)["etcd_members"]}
        self.assertEqual(list(members), cluster.members)
        self.assertFalse(members["etcd-c"].get("healthy"))
        cluster.start("etcd-c")
        self.await_status(0, at=first)
        self.await_metric(first, r"\npenstock_cluster_problems 0")

        cluster.end(second)
        self.await_status(1, f"broker {second} is down", at=first)
        until("it is forgotten", lambda: cluster.penstock("cluster", "forget", second).returncode in (0, 3))
        self.await_status(1, "cannot tolerate a broker failure", "Add a broker")
        self.await_metric(leader, r"\npenstock_cluster_problems [1-9]")
        cluster.end(first)
        self.await_problem(f"broker {first} is down")
        self.refused(6, "penstock cluster copies 1", "cluster", "forget", first)
        self.ok("cluster", "copies", "1")
        self.ok("cluster", "forget", first)
        self.enqueue()

    def test_settings_and_access_files_that_differ(self):
        cluster = self.make(*PATIENT)
        rules = [
            '  - {who: [anonymous], queues: ["*"], rights: [all]}\n',
            "  - {who: [ann], queues: [q], rights: [read]}\n",
        ]
        files = {name: cluster.folder / f"access-{name}.yaml" for name in cluster.brokers}
        for name, file in files.items():
            file.write_text(f"# on {name}\nrules:\n" + "".join(rules if name == "a" else reversed(rules)))
            tuning = ["--storage.scrub-rate", "1MiB"] if name == "b" else []
            self.restart(name, "--access.file", file, "--backup.dir", f"backups-{name}", *tuning)
        cluster.start()
        cluster.begin()
        self.await_status(0, "DIFFERENCE", "storage.scrub_rate", "note: etcd has a single voting member")
        leader = cluster.await_well()
        self.assertEqual(
            cluster.view(leader)["differences"],
            [{"setting": "storage.scrub_rate", "values": {"a": "16 MiB", "b": "1 MiB", "c": "16 MiB"}}],
        )

        follower = self.others(leader)[0]
        self.ok("access", "token", "create", "ann", "--file", files[follower])
        text = self.await_status(1, "access.file differs between brokers")
        self.assertNotIn(re.search("[0-9a-f]{64}", files[follower].read_text())[0][:12], text)
        self.await_metric(leader, r'setting_differs{setting="access.file"} 1')
        for name in self.others(follower):
            files[name].write_text(files[follower].read_text())
        self.await_status(0)

        self.restart(follower, "--limits.payload", "2KiB", "--web.address", "", "--insecure-allow-unauthenticated")
        settings = ("limits.payload", "access.file", "backup.dir", "web.address")
        self.await_status(1, f"{follower}: 2 KiB", f"{follower}: not set", *(f"! {one} differs" for one in settings))


class Brokers(StatusCase):
    def test_copies_that_allow_no_failure(self):
        for copies, words in (("3", "with 3 replicas that requires 4 brokers"), ("1", "cluster.copies is 1")):
            cluster = self.begin(*PATIENT, "--cluster.copies", copies)
            self.await_status(1, words)
            cluster.end()

    def test_the_commit_sequence_covers_acknowledged_writes(self):
        cluster = self.begin(*PATIENT)
        leader = cluster.await_well()
        sequences = []
        for _ in range(30):
            self.enqueue(at=leader)
            sequences.append(int(cluster.view()["commit_sequence"]))
        self.assertEqual(sequences, sorted(set(sequences)))

    def test_a_leader_that_wakes_does_not_blame_etcd(self):
        cluster = self.begin("--cluster.failover-after", "5s")
        leader = cluster.await_well()
        cluster.send(leader, signal.SIGSTOP)
        until("another broker leads", lambda: cluster.view(self.others(leader)[0]).get("leader") != leader)
        before = len(cluster.log(leader))
        cluster.send(leader, signal.SIGCONT)
        until("it has stepped down", lambda: "stepped down" in cluster.log(leader)[before:])
        self.assertNotIn("etcd is not responding", cluster.log(leader)[before:])

    def test_a_follower_that_is_still_copying(self):
        cluster = self.begin(*PATIENT, "--cluster.keep-log", "256KiB", "--backup.rate", "1KiB")
        follower = self.others(cluster.await_well())[0]
        cluster.lose_disk(follower)
        self.ok("bench", "enqueue", "--tasks", "4000", "--fsync-dir", str(cluster.folder))
        cluster.start(follower)
        until("it copies", lambda: any(one.get("role") == "ROLE_COPIES" for one in cluster.view()["brokers"]))
        self.await_status(1, f"Not in sync: {follower}")

    def test_nobody_leads(self):
        for options in ((), ("--cluster.partitions", "mail", "--limits.memory", "4GiB")):
            cluster = self.begin("--cluster.failover-after", "1m", *options)
            self.await_status(0, "note: the whole cluster is on loopback")
            leader = cluster.await_well(partition=-1)
            follower = self.others(leader)[0]
            cluster.send(leader, signal.SIGSTOP)
            self.await_status(1, "there is no leader at the moment", at=follower)
            self.await_metric(follower, r"\npenstock_cluster_problems\S* [1-9]")
            cluster.end()


class Etcd(StatusCase):
    def test_two_members_then_an_unstarted_one_then_a_learner(self):
        cluster = self.make(*PATIENT, members=3)
        cluster.start(*cluster.brokers)
        cluster.members.remove("etcd-c")
        cluster.start()
        cluster.begin()
        address = self.etcd_address("etcd-c")
        self.await_status(
            1, "! etcd has two voting members", f"note: {address} is in cluster.etcd, but is not a member"
        )

        add = ["member", "add", "etcd-c", "--learner", "--peer-urls", f"http://{cluster.address('etcd-c', ETCD_PEERS)}"]
        until("etcd accepts a member", lambda: self.try_etcdctl(*add).returncode == 0)
        self.await_status(1, f"at {address} was added but has never started")
        cluster.members.append("etcd-c")
        self.restart("etcd-c", "--initial-cluster-state", "existing")
        text = self.await_status(1, f"etcd-c at {address} is a learner", "two voting members")
        promote = re.search(r"etcdctl (member promote \w+)", text)[1].split()
        until("etcd promotes it", lambda: self.try_etcdctl(*promote).returncode == 0)
        self.await_status(0)

    def test_members_that_are_unconfigured_frozen_or_in_another_cluster(self):
        cluster = self.begin(*PATIENT, members=3)
        follower = self.others(cluster.await_well())[0]
        addresses = [self.etcd_address(member) for member in cluster.members]
        self.restart(follower, replace={",".join(addresses): ",".join(addresses[:2])})
        self.await_status(1, f"broker {follower}: etcd member etcd-c at {addresses[2]} is not in cluster.etcd")
        self.restart(follower)
        self.await_status(0)

        cluster.send("etcd-c", signal.SIGSTOP)
        self.await_status(1, f"{addresses[2]} is unavailable")
        self.enqueue()
        cluster.lose_disk("etcd-c")
        self.restart("etcd-c", "--initial-cluster", f"etcd-c=http://{cluster.address('etcd-c', ETCD_PEERS)}")
        self.await_status(1, f"{addresses[2]} belongs to a different etcd cluster")

    def test_alarms_come_with_their_remedy(self):
        cluster = self.make()
        self.restart("etcd-a", "--quota-backend-bytes", "2000000")
        cluster.start()
        cluster.begin()
        until("etcd is full", lambda: "space exceeded" in self.try_etcdctl("put", "filler", "x" * 100_000).stderr)
        until("callers are told", lambda: "alarm NOSPACE" in cluster.penstock("status", "--timeout", "1s").stderr)
        self.assertNotIn("majority", self.await_status(1, "etcdctl alarm disarm", " alarm NOSPACE "))
        self.await_metric("a", r"etcd_alarms{.*} 1")
        (status,) = json.loads(self.etcdctl("endpoint", "status", "-w", "json"))
        self.etcdctl("compact", "--physical", str(status["Status"]["header"]["revision"]))
        self.etcdctl("defrag", "--cluster")
        self.etcdctl("alarm", "disarm")
        self.await_status(0)
        self.enqueue()

        alarm = {"action": "ACTIVATE", "alarm": "CORRUPT", "memberID": str(status["Status"]["header"]["member_id"])}
        opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
        opener.open(f"http://{self.etcd_address()}/v3/maintenance/alarm", json.dumps(alarm).encode()).close()
        until("callers are told", lambda: "alarm CORRUPT" in cluster.penstock("status", "--timeout", "1s").stderr)
        self.assertNotIn("majority", self.await_status(1, "Replace the member", " alarm CORRUPT "))
        self.etcdctl("alarm", "disarm")
        self.await_status(0)


if __name__ == "__main__":
    unittest.main(verbosity=2)
