// Messages between a worker's threads arrive unchanged, whether or not they are packed into strings.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { postTasks, postTurn, unpackTasks, unpackTurn, type Post } from '../src/worker/packing';

/** Returns whether the message was packed, and what the other thread receives. */
function pass<Message extends { bytes: Uint8Array }>(
  send: (post: Post<Message>) => void,
  unpack: (packed: string) => Message,
): [boolean, Message] {
  let received!: Message | string;
  send((message, transfer = []) => (received = structuredClone(message, { transfer })));
  const message = typeof received === 'string' ? unpack(received) : received;
  return [typeof received === 'string', { ...message, bytes: Buffer.from(message.bytes) }];
}

const cases = [
  { name: 'no bytes', size: 0, numbers: [0], packed: true },
  { name: 'every byte value', size: 2048, numbers: [0, 1, 255], packed: true },
  { name: 'numbers that are surrogates', size: 256, numbers: [0xd800, 0xdc00, 0xffff, 0xd800], packed: true },
  { name: 'a number beyond 16 bits', size: 1, numbers: [0x10000], packed: false },
  { name: 'many numbers', size: 1, numbers: new Array<number>(65).fill(1), packed: false },
  { name: 'many bytes', size: 2049, numbers: [1], packed: false },
];

for (const { name, size, numbers, packed } of cases) {
  test(`a message with ${name} arrives unchanged`, () => {
    const buffer = Buffer.from(Array.from({ length: size + 10 }, (_, index) => index % 256));
    const bytes = buffer.subarray(0, size);
    const tasks = pass((post) => postTasks(post, bytes, numbers), unpackTasks);
    assert.deepEqual(tasks, [packed, { kind: 'tasks', bytes, at: numbers }]);
    for (const dropped of [[], [7]]) {
      const turn = pass((post) => postTurn(post, buffer, size, numbers, dropped), unpackTurn);
      assert.deepEqual(turn, [packed && dropped.length === 0, { kind: 'turn', bytes, ended: numbers, dropped }]);
    }
  });
}
