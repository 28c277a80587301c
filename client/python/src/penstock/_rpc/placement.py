"""Which partition of a cluster has which queue, and how a client learns that."""

from __future__ import annotations

import functools
import os
from collections.abc import Sequence

import grpc

from penstock._clock import GrpcTimeout
from penstock._proto import task_service_pb2 as pb
from penstock._rpc.connection import Connection, Way
from penstock._status import OtherPartition, error_of
from penstock.errors import Cancelled, InvalidArgument

_PATIENCE = 1.0


class Placement:
    """A queue is in the first partition that has a pattern for it, and otherwise in partition 0."""

    def __init__(self, text: str = "") -> None:
        """`text` has the patterns of the partitions from 1 on: "mail.* sms,reports"."""
        self.text = text
        self._patterns = [[pattern.split("*") for pattern in entry.split()] for entry in text.split(",") if entry]
        self.partitions = len(self._patterns) + 1
        self.of = functools.lru_cache(maxsize=1024)(self._find)

    def _find(self, queue: str) -> int:
        for partition, patterns in enumerate(self._patterns, 1):
            if any(_fits(pieces, queue) for pieces in patterns):
                return partition
        return 0

    def of_call(self, queues: Sequence[str]) -> int:
        """The partition of a call's tasks. InvalidArgument: they are of two."""
        partition = self.of(queues[0])
        for index, queue in enumerate(queues):
            if self.of(queue) != partition:
                field = f"tasks[{index}].queue"
                raise InvalidArgument(
                    f"{field}: {queue} is in partition {self.of(queue)}, but the rest of the request is for partition "
                    f"{partition}. Use a separate call, worker or throttle for each partition, or keep these queues in one partition "
                    "(cluster.partitions)",
                    field=field,
                )
        return partition


def _fits(pieces: list[str], name: str) -> bool:
    """`pieces` are what a pattern has around its stars."""
    if len(pieces) == 1:
        return name == pieces[0]
    if not name.startswith(pieces[0]):
        return False
    at = len(pieces[0])
    for piece in pieces[1:-1]:
        at = name.find(piece, at)
        if at < 0:
            return False
        at += len(piece)
    return name.endswith(pieces[-1], at)


def ask_placement(connection: Connection, way: Way) -> Placement | None:
    """None: the broker has no partitions, or does not say.

    Only the end of an EnqueueStream tells them to a caller who may do nothing but enqueue, and needs no leader for that.
    So this sends a stream for partition 1 a task without a queue, which belongs elsewhere and can never be stored.
    """
    request = pb.EnqueueStreamRequest(producer_id=os.urandom(16), frame_number=1, partition=1, tasks=[{}])
    if not connection.begin():
        return None
    try:
        link = connection.link_to(way.turn.address)
        with link:
            # A stream with one request and at most one answer is a plain call on the wire.
            link.method("unary_unary", "TaskService/EnqueueStream")(
                request.SerializeToString(), timeout=GrpcTimeout(_PATIENCE), metadata=connection.token.metadata()
            )
    except grpc.RpcError as failure:
        error = error_of(failure, way.turn.address)
        if isinstance(error, OtherPartition):
            return Placement(error.partitions)
    except ValueError, Cancelled:  # the channel was closed in this moment
        pass
    finally:
        connection.end()
    return None
