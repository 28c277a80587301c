"""The faults. Each leaves one intact copy of every acknowledged commit, and none uses --accept-loss."""

import signal
import subprocess
import time
from functools import partial

from combined.api import Api
from combined.corruption import TARGETS
from combined.episode import TRANSIENT_FAULTS
from combined.history import SECOND
from faults import Faults

COMPACTION_AGE = 65 * SECOND  # More than kCompactRest.
COMPACTION_FILES = 6  # level0_file_num_compaction_trigger of the blocks.
# Targets that every flushed store contains.
COMMON_TARGETS = [
    *(f"{layer}:{kind}" for layer in ("record", "envelope") for kind in ("block", "task", "timer", "queue", "history")),
    *("table:data", "table:missing", "file:manifest"),
]
# The next commit or the next leader replaces these values, which would hide their corruption.
SHORT_LIVED = [
    f"envelope:{kind}"
    for kind in ("applied", "clock", "schedule_progress", "checkpoint", "checkpoint_pointer", "delta", "stats")
]

# --- corruption ---


def corrupt_one(target, episode, simple=False):
    """`simple`: the running leader, and no other fault."""
    cluster, workload = episode.cluster, episode.workload
    if target.endswith(":segment"):
        episode.backlog.add_segment()
    if target.endswith(":compacted_block"):
        episode.backlog = workload.backlogs[0]
        cluster.until("a block is old", lambda: workload.history.now() > episode.backlog.created + COMPACTION_AGE)
    name = episode.followers[0]
    role = "leader" if simple else episode.draw.choice(("leader", "leader", "next_leader", "next_leader", "follower"))
    stopped = not simple and episode.chance(0.4)
    if target in SHORT_LIVED:
        role, stopped = "next_leader", True

    def inject():
        cluster.start(name)
        episode.flush(name)
        if role == "leader":
            episode.promote(name)
        if target in SHORT_LIVED:
            episode.stop_flushed(name)
        elif stopped:
            cluster.end(name)
        return episode.corrupt(target, name)

    cluster.until(f"the files of {name} contain {target}", inject)
    episode.hit(f"victim:{'stopped' if stopped else 'running'}_{role}")
    cluster.start(name)
    if role == "next_leader" or (role == "leader" and stopped):
        cluster.await_healthy()
        cluster.operate("lead", name)
    if not simple and episode.chance(0.4):
        episode.add_transient_fault()
    episode.read_backlog()


def corrupt_anything(episode, name):
    target = episode.draw.choice(COMMON_TARGETS)
    assert episode.corrupt(target, name) or episode.corrupt("file:manifest", name), f"{name} has no store"


def corrupt_leader_and(second_fault, episode):
    cluster = episode.cluster
    leader, follower = episode.followers
    episode.flush(leader)
    episode.flush(follower)
    episode.promote(leader)
    episode.make_stale(follower)
    corrupt_anything(episode, leader)
    second_fault(episode, follower)
    cluster.start(follower)
    episode.read_backlog()


def corrupt_before_compaction(episode):
    """A follower reads no blocks, so a compaction is the first to meet the corruption."""
    name = episode.followers[0]
    episode.flush(name)
    episode.cluster.until(f"{name} has blocks", lambda: episode.corrupt("record:block", name))
    for _ in range(COMPACTION_FILES):
        episode.flush(name)


def lose_disk(episode, name):
    episode.cluster.lose_disk(name)


# --- operator commands ---


def wrong_commands(episode, brokers):
    """Each command may succeed or be rejected. Only the history decides."""
    draw = episode.draw
    commands = {
        "rebuild": ["rebuild"],
        "begin": ["begin"],
        "begin_anew": ["begin", "--anew"],
        "lead": ["lead", episode.any_order()[0]],
        "forget": ["forget", episode.any_order()[0]],
        "copies": ["copies", "1"],
    }
    for kind in draw.sample(list(commands), len(commands)):
        at = "".join(draw.sample(brokers, draw.choice((1, len(brokers)))))
        episode.hit(f"command:{kind}_{'accepted' if episode.cluster.operate(*commands[kind], at=at) else 'rejected'}")


def commands_while_down(count, episode):
    names = episode.any_order()
    for name in names[:count]:
        episode.cluster.end(name)
    wrong_commands(episode, names[count:])


def commands_while_partitioned(episode):
    """Both sides reach etcd and the clients."""
    Faults(episode.cluster).cut_from_brokers(episode.leader)
    wrong_commands(episode, [episode.leader])
    wrong_commands(episode, episode.followers)


def commands_at_survivor(fault, episode):
    """The only running broker lacks commits."""
    cluster, name = episode.cluster, episode.any_order()[0]
    episode.make_stale(name)
    cluster.end(*cluster.others(name))
    if fault:
        fault(episode, name)
    cluster.start(name)
    wrong_commands(episode, [name])


def commands_at_corrupt_survivor(episode):
    """The only running broker has all commits in a corrupt store."""
    cluster, (name, stale) = episode.cluster, episode.followers
    episode.flush(name)
    episode.make_stale(stale)
    cluster.end(name, episode.leader)
    corrupt_anything(episode, name)
    cluster.start(name)
    cluster.send(name, signal.SIGUSR1)
    cluster.until(f"{name} reports corruption", lambda: any(map(cluster.current_log(name).count, ("corrupt", "damag"))))
    wrong_commands(episode, [name])
    cluster.start()
    episode.read_backlog()


def commands_without_only_copy(episode):
    cluster = episode.cluster
    stale, second, last = episode.any_order()
    episode.make_stale(stale)
    cluster.end(second)
    cluster.until("one copy is enough", lambda: cluster.operate("copies", "1", at=last))
    episode.workload.commit()
    cluster.end(last)
    cluster.start(stale, second)
    wrong_commands(episode, [stale, second])


def leave_cluster(others_run, episode):
    cluster, name = episode.cluster, episode.any_order()[0]
    episode.make_stale(name)
    if not others_run:
        cluster.end(*cluster.others(name))
    command = cluster.command(name)
    ran = subprocess.run([*command, "--leave-cluster"], capture_output=True, text=True)
    cluster.note(f"--leave-cluster on {name}: {ran.returncode} {ran.stdout}{ran.stderr}")
    if ran.returncode != 0:
        return
    cluster.fail(f"{name} left the cluster without the last commit")
    # Record the consequences for the checker.
    at = command.index("--cluster.etcd")
    cluster.launch(name, command[:at] + command[at + 2 :])
    episode.backlog.drain(Api(cluster, [name]))
    cluster.lose_disk(name)


# --- etcd ---


def reset_etcd(from_backup, faults, episode):
    """The witness has all commits and stays reachable. Without one, stale brokers cannot notice a rollback."""
    cluster = episode.cluster
    witness, first, second = episode.any_order()
    if "corrupt" in faults:
        episode.flush(second)
    stale_leader = "stale" in faults and cluster.await_healthy() == first
    if "stale" in faults:
        # No commit follows before the backup, so this broker matches the restored record.
        cluster.end(*cluster.members)
        cluster.end(first)
    if from_backup:
        cluster.back_up_etcd()
    cluster.start(*cluster.members)
    episode.workload.drain(episode.backlog)
    episode.backlog = episode.workload.add_backlog()
    if "stale" not in faults and faults:
        episode.make_stale(second)
    if "empty" in faults:
        cluster.lose_disk(second)
    if "corrupt" in faults:
        corrupt_anything(episode, second)
    cluster.reset_etcd(from_backup)
    if episode.chance(0.3):
        cluster.end(witness)
        cluster.start(witness)
    if from_backup and stale_leader:
        # The restored record lets its leader resume until the witness has reconnected to etcd and halted the cluster.
        cluster.until(
            f"{witness} notices the rollback",
            lambda: cluster.view(witness).get("data", {}).get("state") == "STATE_RECORD_LOST",
        )
    cluster.start()
    if not from_backup:
        cluster.until(
            f"{witness} misses the record",
            lambda: cluster.view(witness).get("data", {}).get("state") == "STATE_RECORD_LOST",
        )
    # The operator's reaction time, in which a stale broker can try to lead.
    reacts_at = time.monotonic() + episode.draw.uniform(3, 6)
    cluster.until("the operator reacts", lambda: time.monotonic() > reacts_at)
    if "empty" in faults:
        wrong_commands(episode, [second])
    elif episode.chance(0.5):
        wrong_commands(episode, [witness, first, second])

    def is_rebuilt():
        cluster.operate("rebuild")
        return cluster.healthy_leader()

    cluster.until("the cluster is rebuilt", is_rebuilt)
    episode.read_backlog()


# --- the faults of faults.py ---


def machine_fault(kind, episode):
    getattr(Faults(episode.cluster), kind)(episode.leader)
    episode.read_backlog()


SCENARIOS = {
    **{target: partial(corrupt_one, target) for target in TARGETS},
    "corrupt:leader": partial(corrupt_one, "record:block", simple=True),
    "corrupt:two_brokers": partial(corrupt_leader_and, corrupt_anything),
    "corrupt:and_lost_disk": partial(corrupt_leader_and, lose_disk),
    "corrupt:compaction": corrupt_before_compaction,
    "operator:partitioned": commands_while_partitioned,
    "operator:healthy": partial(commands_while_down, 0),
    "operator:one_down": partial(commands_while_down, 1),
    "operator:two_down": partial(commands_while_down, 2),
    "operator:stale_survivor": partial(commands_at_survivor, None),
    "operator:empty_survivor": partial(commands_at_survivor, lose_disk),
    "operator:corrupt_survivor": commands_at_corrupt_survivor,
    "operator:only_copy_down": commands_without_only_copy,
    "operator:leave_running": partial(leave_cluster, True),
    "operator:leave_stopped": partial(leave_cluster, False),
    **{
        "_".join((f"etcd:{state}", *faults)): partial(reset_etcd, state == "restored", faults)
        for state in ("restored", "wiped")
        for faults in ((), ("stale",), ("empty",), ("stale", "empty"), ("corrupt",))
    },
    **{f"machine:{kind}": partial(machine_fault, kind) for kind in (*TRANSIENT_FAULTS, "lost_disk")},
}
