"""Corrupts a data directory in place, so the broker may be running. docs/internals/storage-format.md
describes the keys."""

import os
import re
from collections import defaultdict
from functools import partial

from combined.tables import MAGIC, checksum, read_tables

# The column family, and a pattern for the start of the key after the partition byte.
RECORDS = {
    "applied": ("default", rb"applied"),
    "queue": ("default", rb"q"),
    "type": ("default", rb"t"),
    "schedule": ("default", rb"d"),
    "schedule_progress": ("default", rb"n"),
    "throttle": ("default", rb"l"),
    "bulk_job": ("default", rb"b"),
    "audit": ("default", rb"u"),
    "signing_key": ("default", rb"g"),
    "stats": ("default", rb"h"),
    "session": ("default", rb"s"),
    "clock": ("default", rb"w"),
    "key_index_progress": ("default", rb"x"),
    "id_salt": ("default", rb"z"),
    "checkpoint": ("default", rb"k"),
    "checkpoint_pointer": ("default", rb"p"),
    "block": ("blocks", rb""),
    "delta": ("deltas", rb""),
    "task": ("tasks", rb".{8}R"),
    "attempt": ("tasks", rb".{8}A"),
    "task_log": ("tasks", rb".{8}L"),
    "result": ("tasks", rb".{8}O"),
    "task_checkpoint": ("tasks", rb".{8}P"),
    "updated_spec": ("tasks", rb".{8}S"),
    "compacted_block": ("tasks", rb".{8}B"),
    "timer": ("index", rb"T"),
    "expiry": ("index", rb"E"),
    "unique_key": ("index", rb"U"),
    "key_index": ("index", rb"I"),
    "request": ("index", rb"Q"),
    "finished": ("index", rb"D"),
    "retention": ("index", rb"R"),
    "history_pointer": ("index", rb"F"),
    "expiry_list": ("index", rb"X"),
    "bucket_bytes": ("index", rb"Y"),
    "segment": ("index", rb"S"),
    "history": ("history", rb""),
}
WITHOUT_VALUE = ("expiry", "finished", "retention")


def kind_of(family, key):
    for kind, (its_family, pattern) in RECORDS.items():
        if family == its_family and re.match(pattern, key[1:], re.DOTALL):
            return kind
    raise AssertionError(f"unknown key {key!r} in the column family {family}: add its kind to RECORDS")


def find_records(kind, data_dir):
    """The values of this kind that no table overwrites or deletes by key, grouped by table and block."""
    family = RECORDS[kind][0]
    records = [record for table in read_tables(data_dir) if table.family == family for record in table.records()]
    newest = {record.key: record.sequence for record in sorted(records, key=lambda record: record.sequence)}
    found = defaultdict(list)
    for record in records:
        if record.is_put and record.sequence == newest[record.key] and kind_of(family, record.key) == kind:
            found[record.table, record.block].append(record.value)
    return found


def flip_bit(path, begin, end, draw):
    with open(path, "r+b") as file:
        at = draw.randrange(begin, end)
        os.pwrite(file.fileno(), bytes([os.pread(file.fileno(), 1, at)[0] ^ 1 << draw.randrange(8)]), at)


def table_blocks(kind, data_dir, draw):
    for table, block in find_records(kind, data_dir):
        flip_bit(table.path, block.offset, block.end, draw)
        yield table.path


def envelopes(kind, data_dir, draw):
    """RocksDB's checksum stays valid, as after a bit flip in memory."""
    for (table, block), values in find_records(kind, data_dir).items():
        stored = bytearray(table.stored(block))
        for positions in filter(None, table.value_positions(block, values)):
            stored[draw.choice(positions)] ^= 1 << draw.randrange(8)
        if stored != table.stored(block):
            with open(table.path, "r+b") as file:
                os.pwrite(file.fileno(), stored + checksum(stored), block.offset)
            yield table.path


def every_table(data_dir, draw):
    for table in read_tables(data_dir):
        if blocks := table.data_blocks():
            block = draw.choice(blocks)
            flip_bit(table.path, block.offset, block.end, draw)
            yield table.path


def one_table(change, data_dir, draw):
    if tables := read_tables(data_dir):
        table = draw.choice(tables)
        change(table, draw)
        yield table.path


def flip_index(table, draw):
    flip_bit(table.path, table.index.offset, table.index.end, draw)


def flip_footer(table, draw):
    flip_bit(table.path, len(table.data) - len(MAGIC), len(table.data), draw)


def truncate(table, draw):
    os.truncate(table.path, draw.randrange(len(table.data)))


def files(pattern, data_dir, draw):
    for path in sorted(data_dir.glob(pattern)):
        if size := path.stat().st_size:
            flip_bit(path, 0, size, draw)
            yield path


TARGETS = {
    **{f"record:{kind}": partial(table_blocks, kind) for kind in RECORDS},
    **{f"envelope:{kind}": partial(envelopes, kind) for kind in RECORDS if kind not in WITHOUT_VALUE},
    "table:data": every_table,
    "table:index": partial(one_table, flip_index),
    "table:footer": partial(one_table, flip_footer),
    "table:truncated": partial(one_table, truncate),
    "table:missing": partial(one_table, lambda table, _: table.path.unlink()),
    "file:wal": partial(files, "db/*.log"),
    "file:manifest": partial(files, "db/MANIFEST-*"),
    "file:current": partial(files, "db/CURRENT"),
    "file:cluster_log": partial(files, "cluster/log/*.log"),
    "file:cluster_record": partial(files, "cluster/RECORD"),
}


def corrupt(target, data_dir, draw):
    """Returns the names of the changed files; none if the directory does not contain the target yet."""
    changed = set()
    try:
        for path in TARGETS[target](data_dir, draw):
            changed.add(path.name)
    except FileNotFoundError as error:
        print(f"     the broker deleted {error.filename} during the injection", flush=True)
    return sorted(changed)
