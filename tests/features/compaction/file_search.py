"""Searches a data directory, including compressed blocks, prefix-encoded keys and fragmented log records.

It decodes RocksDB's files itself, because RocksDB's readers hide tombstones and overwritten values."""

import ctypes
import io
from collections.abc import Iterable, Iterator
from pathlib import Path

LZ4 = ctypes.CDLL("liblz4.so.1")
TABLE_MAGIC = bytes.fromhex("f7cff485b741e288")
FOOTER_BYTES = 53
NO_COMPRESSION, LZ4_COMPRESSION = 0, 4
TWO_LEVEL_INDEX = 2
INDEX_WITH_FIRST_KEYS = 3
LOG_BLOCK_BYTES, LOG_HEADER_BYTES = 32768, 7

Handle = tuple[int, int]


def varint(stream: io.BytesIO) -> int:
    value = shift = 0
    while (byte := stream.read(1)[0]) & 0x80:
        value |= (byte & 0x7F) << shift
        shift += 7
    return value | byte << shift


def read_handle(stream: io.BytesIO) -> Handle:
    return varint(stream), varint(stream)


def read_block(table: bytes, handle: Handle) -> bytes:
    offset, size = handle
    stream, compression = io.BytesIO(table[offset : offset + size]), table[offset + size]
    if compression == NO_COMPRESSION:
        return stream.read()
    assert compression == LZ4_COMPRESSION, compression
    block = ctypes.create_string_buffer(varint(stream))
    compressed = stream.read()
    assert LZ4.LZ4_decompress_safe(compressed, block, len(compressed), len(block)) == len(block)
    return block.raw


def end_of_entries(block: bytes) -> int:
    return len(block) - 4 * (1 + int.from_bytes(block[-4:], "little"))


def entries(block: bytes) -> Iterator[tuple[bytes, bytes]]:
    stream, key = io.BytesIO(block), b""
    while stream.tell() < end_of_entries(block):
        shared, own, value_size = varint(stream), varint(stream), varint(stream)
        key = key[:shared] + stream.read(own)
        yield key, stream.read(value_size)


def index_handles(block: bytes, has_first_keys: bool = False) -> Iterator[Handle]:
    stream = io.BytesIO(block)
    while stream.tell() < end_of_entries(block):
        assert varint(stream) == 0, "index keys are expected to share no prefix"
        stream.read(varint(stream))
        yield read_handle(stream)
        if has_first_keys:
            stream.read(varint(stream))


def decode_table(table: bytes) -> Iterator[bytes]:
    footer = io.BytesIO(table[1 - FOOTER_BYTES :])
    meta = dict(entries(read_block(table, read_handle(footer))))
    properties = dict(entries(read_block(table, read_handle(io.BytesIO(meta[b"rocksdb.properties"])))))
    indexes = [read_block(table, read_handle(footer))]
    index_type = properties[b"rocksdb.block.based.table.index.type"][0]
    if index_type == TWO_LEVEL_INDEX:
        yield indexes[0]
        indexes = [read_block(table, handle) for handle in index_handles(indexes[0])]
    count = varint(io.BytesIO(properties[b"rocksdb.num.range-deletions"]))
    for index in indexes:
        yield index
        for handle in index_handles(index, index_type == INDEX_WITH_FIRST_KEYS):
            for key, value in entries(read_block(table, handle)):
                count += 1
                yield key + value
    assert count == varint(io.BytesIO(properties[b"rocksdb.num.entries"])), "the search has missed entries"


def decode(path: Path) -> bytes:
    raw = path.read_bytes()
    if raw.endswith(TABLE_MAGIC):
        return raw + b"".join(decode_table(raw))
    starts = range(0, len(raw), LOG_BLOCK_BYTES)
    return raw + b"".join(raw[start + LOG_HEADER_BYTES : start + LOG_BLOCK_BYTES] for start in starts)


def find(directory: Path, markers: Iterable[str]) -> dict[str, list[str]]:
    """Returns the files that contain each marker, as text or in hexadecimal. Omits markers that no file contains."""
    while True:
        try:
            contents = {path: decode(path) for path in sorted(directory.rglob("*")) if not path.is_dir()}
            break
        except FileNotFoundError:
            continue  # The broker has moved the data to another file.
    assert contents, f"{directory} is empty"
    found: dict[str, list[str]] = {}
    for marker in markers:
        forms = [marker, marker.encode().hex(), marker.encode().hex().upper()]
        for path, content in contents.items():
            if any(form.encode() in content for form in forms):
                found.setdefault(marker, []).append(str(path.relative_to(directory)))
    return found
