import { randomUUID } from 'node:crypto';
import { wallTime } from '../timers';

/** A UUIDv7: the time in milliseconds, the version, and the random digits and variant of a UUIDv4. */
export function newUid(): string {
  const time = wallTime().toString(16).padStart(12, '0');
  return `${time.slice(0, 8)}-${time.slice(8)}-7${randomUUID().slice(15)}`;
}
