// Packs the two messages that every task needs into strings. `postMessage` passes a short string between threads in
// about 60 % of the CPU time of an object with a transferred buffer. Larger messages remain objects.
import { Buffer } from 'node:buffer';
import type { ToMain, ToThread } from './protocol';

type Tasks = Extract<ToMain, { kind: 'tasks' }>;
type Turn = Extract<ToThread, { kind: 'turn' }>;

export type Post<Message> = (message: Message | string, transfer?: ArrayBuffer[]) => void;

const bytesMax = 2048;
const numbersMax = 64;
const charCodeMax = 0xffff;

/** Copies `bytes`. */
export function postTasks(post: Post<Tasks>, bytes: Buffer, at: number[]): void {
  const packed = pack(at, bytes, bytes.length);
  if (packed !== undefined) return post(packed);
  const copy = new Uint8Array(bytes);
  post({ kind: 'tasks', bytes: copy, at }, [copy.buffer]);
}

/** Copies the first `size` of `bytes`. */
export function postTurn(post: Post<Turn>, bytes: Buffer, size: number, ended: number[], dropped: number[]): void {
  const packed = dropped.length === 0 ? pack(ended, bytes, size) : undefined;
  if (packed !== undefined) return post(packed);
  const copy = new Uint8Array(bytes.subarray(0, size));
  post({ kind: 'turn', ended, bytes: copy, dropped }, [copy.buffer]);
}

export function unpackTasks(packed: string): Tasks {
  const at = numbersOf(packed);
  const text = packed.slice(1 + at.length);
  // Not from Node's shared pool, because a handler may keep or transfer the memory of its payload.
  const bytes = Buffer.allocUnsafeSlow(text.length);
  bytes.write(text, 'latin1');
  return { kind: 'tasks', bytes, at };
}

export function unpackTurn(packed: string): Turn {
  const ended = numbersOf(packed);
  return { kind: 'turn', ended, bytes: Buffer.from(packed.slice(1 + ended.length), 'latin1'), dropped: [] };
}

/** The string has one character for the count of numbers, one per number and one per byte. */
function pack(numbers: number[], bytes: Buffer, size: number): string | undefined {
  if (size > bytesMax || numbers.length > numbersMax || Math.max(...numbers) > charCodeMax) return undefined;
  return String.fromCharCode(numbers.length, ...numbers) + bytes.toString('latin1', 0, size);
}

function numbersOf(packed: string): number[] {
  const numbers: number[] = [];
  const count = packed.charCodeAt(0);
  for (let i = 1; i <= count; i++) numbers.push(packed.charCodeAt(i));
  return numbers;
}
