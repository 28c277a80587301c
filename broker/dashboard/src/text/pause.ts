import type { QueuePause } from '../gen/api';

/** "type mail.send". Undefined if the pause applies to the entire queue. */
export function partOf({ type, group, key }: QueuePause): string | undefined {
  return type ? `type ${type}` : group ? `group ${group}` : key ? `FIFO key ${key}` : undefined;
}
