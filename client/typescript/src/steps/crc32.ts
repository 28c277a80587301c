import zlib from 'node:zlib';

/** Continues the checksum `previous`. */
export function crc32(data: string | Uint8Array, previous: number): number {
  // zlib resets the checksum for an empty buffer without memory.
  return data.length === 0 ? previous : zlib.crc32(data, previous);
}
