// Reads the values of proto3 JSON, which leaves defaults out and writes 64-bit numbers and durations as text.
import type { QueueStats, TaskState } from '../gen/api';

export const num = (value: string | number | undefined): number => Number(value ?? 0);

export const seconds = (duration: string | undefined): number => parseFloat(duration ?? '0');

export const toDuration = (seconds: number): string => `${seconds.toFixed(9).replace(/\.?0+$/, '')}s`;

/** DEAD_REASON_TIMED_OUT without the prefix DEAD_REASON is "timed out". */
export const enumWords = (value: string | undefined, prefix: string): string =>
  (value ?? '').replace(`${prefix}_`, '').toLowerCase().replaceAll('_', ' ');

export const states = [
  'scheduled',
  'available',
  'running',
  'blocked',
  'retryable',
  'completed',
  'cancelled',
  'dead',
] as const;
export type State = (typeof states)[number];

export const stateOf = (state: TaskState | undefined) => enumWords(state, 'TASK_STATE') as State;

export const toTaskState = (state: State) => `TASK_STATE_${state.toUpperCase()}` as TaskState;

export const isWaiting = (state: State) => state === 'scheduled' || state === 'available' || state === 'retryable';

export const isUnfinished = (state: State) => isWaiting(state) || state === 'running' || state === 'blocked';

/** Unlike a dead task, such a task never changes again. */
export const isFinal = (state: State) => state === 'completed' || state === 'cancelled';

export const waitingOf = (stats: QueueStats | undefined): number =>
  num(stats?.scheduled) + num(stats?.available) + num(stats?.retryable);

export const toBase64 = (text: string): string =>
  btoa(Array.from(new TextEncoder().encode(text), (byte) => String.fromCharCode(byte)).join(''));

export const bytesOf = (base64: string | undefined): Uint8Array<ArrayBuffer> =>
  Uint8Array.from(atob(base64 ?? ''), (character) => character.charCodeAt(0));
