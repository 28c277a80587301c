// Shortens strings to a number of UTF-8 bytes.

/** The beginning of a text, at most so many bytes of it. */
export function cut(text: string, bytesMax: number): string {
  if (typeof text !== 'string') text = String(text);
  if (text.length * 3 <= bytesMax || Buffer.byteLength(text) <= bytesMax) return text;
  const bytes = Buffer.from(text);
  let end = bytesMax;
  while ((bytes[end]! & 0xc0) === 0x80) end--;
  return bytes.toString('utf8', 0, end);
}

/** Its beginning and its end, for the cause of an error mostly stands in one of them. */
export function cutMiddle(text: string, bytesMax: number): string {
  if (text.length * 3 <= bytesMax || Buffer.byteLength(text) <= bytesMax) return text;
  const gap = '\n[...]\n';
  const keep = Math.floor((bytesMax - gap.length) / 2);
  const bytes = Buffer.from(text);
  let from = bytes.length - keep;
  while ((bytes[from]! & 0xc0) === 0x80) from++;
  return cut(text, keep) + gap + bytes.toString('utf8', from);
}
