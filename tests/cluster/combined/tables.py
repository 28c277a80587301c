"""Locates records in RocksDB's block-based table files (format version 5, LZ4, XXH3), without opening the database."""

import ctypes
from collections import Counter
from typing import NamedTuple

MAGIC = (0x88E241B785F4CFF7).to_bytes(8, "little")
FOOTER_BYTES = 53
UNCOMPRESSED, LZ4 = 0, 4
TWO_LEVEL_INDEX = 2
INDEX_WITH_FIRST_KEYS = 3
PUT = 1


class Block(NamedTuple):
    """A position in a file. One byte for the compression and four for the checksum follow the block."""

    offset: int
    size: int

    @property
    def end(self):
        return self.offset + self.size


class Record(NamedTuple):
    key: bytes
    sequence: int
    is_put: bool
    table: "Table"
    block: Block
    value: slice  # Within the uncompressed block.


class Reader:
    def __init__(self, data):
        self.data, self.at = data, 0

    def take(self, count):
        self.at += count
        return self.data[self.at - count : self.at]

    def varint(self):
        number = shift = 0
        while (byte := self.take(1)[0]) & 0x80:
            number |= (byte & 0x7F) << shift
            shift += 7
        return number | byte << shift

    def block(self):
        return Block(self.varint(), self.varint())

    def lz4_length(self, length):
        more = length == 15
        while more:
            byte = self.take(1)[0]
            length, more = length + byte, byte == 255
        return length


def checksum(block_and_compression):
    xxh3 = ctypes.CDLL("libxxhash.so.0").XXH3_64bits
    xxh3.restype, xxh3.argtypes = ctypes.c_uint64, (ctypes.c_char_p, ctypes.c_size_t)
    digest = xxh3(bytes(block_and_compression), len(block_and_compression) - 1)
    return ((digest ^ block_and_compression[-1] * 0x6B9083D9) & 0xFFFFFFFF).to_bytes(4, "little")


def lz4_origins(data):
    """For each uncompressed byte, the position of the literal that it is a copy of."""
    reader, origins = Reader(data), []
    size = reader.varint()
    while True:
        token = reader.take(1)[0]
        literals = reader.lz4_length(token >> 4)
        origins += range(reader.at, reader.at + literals)
        reader.take(literals)
        if len(origins) == size:
            return origins
        distance = int.from_bytes(reader.take(2), "little")
        for _ in range(reader.lz4_length(token & 15) + 4):
            origins.append(origins[-distance])


def entries_end(content):
    return len(content) - 4 * (1 + int.from_bytes(content[-4:], "little"))


def entries(content):
    reader, key, end = Reader(content), b"", entries_end(content)
    while reader.at < end:
        shared, own, size = reader.varint(), reader.varint(), reader.varint()
        key = key[:shared] + reader.take(own)
        yield key, slice(reader.at, reader.at + size)
        reader.take(size)


class Table:
    def __init__(self, path, data):
        self.path, self.data = path, data
        footer = Reader(data[1 - FOOTER_BYTES :])
        meta_index, self.index = footer.block(), footer.block()
        self.properties = self.mapping(Reader(self.mapping(meta_index)[b"rocksdb.properties"]).block())
        self.family = self.properties[b"rocksdb.column.family.name"].decode()
        self.index_type = self.properties[b"rocksdb.block.based.table.index.type"][0]

    def stored(self, block):
        """The block with its compression byte."""
        stored = self.data[block.offset : block.end + 1]
        assert checksum(stored) == self.data[block.end + 1 : block.end + 5], f"{self.path}: bad checksum of {block}"
        assert stored[-1] in (UNCOMPRESSED, LZ4), f"{self.path}: unknown compression {stored[-1]}"
        return stored

    def content(self, block):
        stored = self.stored(block)
        return stored[:-1] if stored[-1] == UNCOMPRESSED else bytes(stored[at] for at in lz4_origins(stored))

    def mapping(self, block):
        content = self.content(block)
        return {key: content[value] for key, value in entries(content)}

    def children(self, index):
        content = self.content(index)
        reader, blocks = Reader(content), []
        while reader.at < entries_end(content):
            shared = reader.varint()
            reader.take(reader.varint())
            if shared:
                zigzag = reader.varint()
                blocks.append(Block(blocks[-1].end + 5, blocks[-1].size + (zigzag >> 1 ^ -(zigzag & 1))))
            else:
                blocks.append(reader.block())
            if self.index_type == INDEX_WITH_FIRST_KEYS:
                reader.take(reader.varint())
        return blocks

    def data_blocks(self):
        blocks = self.children(self.index)
        if self.index_type == TWO_LEVEL_INDEX:
            return [block for partition in blocks for block in self.children(partition)]
        return blocks

    def records(self):
        for block in self.data_blocks():
            for key, value in entries(self.content(block)):
                yield Record(key[:-8], int.from_bytes(key[-7:], "little"), key[-8] == PUT, self, block, value)

    def value_positions(self, block, values):
        """For each value, the positions in the stored block that affect one byte of it and nothing else."""
        stored = self.stored(block)
        origins = range(block.size) if stored[-1] == UNCOMPRESSED else lz4_origins(stored)
        uses = Counter(origins)
        return [[at for at in origins[value] if uses[at] == 1] for value in values]


def read_tables(data_dir):
    """Omits files that are still being written. Raises FileNotFoundError if a compaction deletes one meanwhile."""
    files = {path: path.read_bytes() for path in sorted(data_dir.glob("db/*.sst"))}
    return [Table(path, data) for path, data in files.items() if data.endswith(MAGIC)]
