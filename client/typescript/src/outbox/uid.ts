import { randomUUID } from 'node:crypto';
import { wallTime } from '../timers';

/** A UUIDv7: the time in milliseconds, the version, and the random digits and variant of a UUIDv4. */
export function newUid(): string {
  const time = wallTime().toString(16).padStart(12, '0');
  return `${time.slice(0, 8)}-${time.slice(8)}-7${randomUUID().slice(15)}`;
}

/** The broker shows a row under its uid until the relay has enqueued it. */
export function isUid(id: string): boolean {
  return /^[\da-f-]{32,36}$/i.test(id);
}
