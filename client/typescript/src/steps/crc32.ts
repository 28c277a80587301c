import zlib from 'node:zlib';

/** CRC-32 (IEEE) for Node.js before 20.15, which lacks `zlib.crc32`. */
export function portableCrc32(data: string | Uint8Array, previous: number): number {
  let crc = ~previous;
  for (const byte of typeof data === 'string' ? Buffer.from(data) : data) {
    crc ^= byte;
    for (let bit = 0; bit < 8; bit++) crc = (crc >>> 1) ^ (crc & 1 ? 0xedb88320 : 0);
  }
  return ~crc >>> 0;
}

/** Continues the checksum `previous`. */
export function crc32(data: string | Uint8Array, previous: number): number {
  // zlib resets the checksum for an empty buffer without memory.
  return data.length === 0 ? previous : (zlib.crc32 ?? portableCrc32)(data, previous);
}
