// What a search text could identify. The broker rejects longer values in filters, and ignores empty ones.
const fitsIn = (maxBytes: number) => (text: string) => text !== '' && new TextEncoder().encode(text).length <= maxBytes;

export const canBeUniqueKey = fitsIn(256);
export const canBeTag = fitsIn(128);
export const canBeTaskId = (text: string): boolean => /^\d[0-9a-z]{12}$/i.test(text);
export const canBeOutboxUid = (text: string): boolean => /^[0-9a-f]{8}(-?[0-9a-f]{4}){4}[0-9a-f]{8}$/i.test(text);
