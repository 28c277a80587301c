// Which partition has which queue, and how calls get to theirs: without a broker.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { EnqueueFrames } from '../src/enqueue_frames';
import { PenstockError } from '../src/errors';
import { decodeEnqueueStreamRequest, encodeTaskSpec } from '../src/gen/messages';
import { Placement } from '../src/placement';
import { Reader } from '../src/wire';

test('a queue is in the first partition with a pattern for it', () => {
  const placement = new Placement('mail.* sms,*.eu a*b*ba');
  const queues = [
    ['aba', 'mail', 'mailx', 'sms2', ''],
    ['mail.', 'mail.eu', 'sms'],
    ['sms.eu', 'abba', 'a.b.b.ba'],
  ];
  queues.forEach((names, partition) => names.forEach((name) => assert.equal(placement.of(name), partition, name)));
});

test('calls of another partition leave in their order, and the rest keep their frames', () => {
  const options = { producerId: Buffer.alloc(16), failFast: false, reconnect: { min: 0, max: 0 } };
  const all = [0, 1].map((partition) => new EnqueueFrames({ ...options, partition }));
  const [first, second] = all as [EnqueueFrames, EnqueueFrames];
  const failed: (string | undefined)[] = [];
  const add = (...queues: string[]): ReturnType<EnqueueFrames['add']> =>
    first.add(
      queues.length,
      (w, index) => encodeTaskSpec(w, { queue: queues[index]! }),
      queues[0] === 'late' ? 1 : Infinity,
      (error) => failed.push(error?.field ?? error?.code),
    );
  const sent = (frames: EnqueueFrames): string[] => {
    const found: string[] = [];
    for (let message = frames.next(2); message !== undefined; message = frames.next(2)) {
      const { partition, frameNumber, tasks } = decodeEnqueueStreamRequest(new Reader(message, 5), message.length);
      found.push(`${partition} #${frameNumber}: ${tasks.map(({ queue }) => queue).join(' ')}`);
    }
    return found;
  };
  add('late');
  add('a');
  sent(first);
  first.onCut(new PenstockError('UNAVAILABLE', 'the connection broke'), 2);
  add('mail.1');
  add('b');
  add('c', 'mail.2');
  add('mail.3', 'mail.4');
  sent(first);
  add('mail.aborted').done = undefined;
  add('mail.5');
  const placement = new Placement('mail.*');
  first.handOn((tasks) => all[placement.ofCall(tasks)]!);
  assert.deepEqual(failed, ['DEADLINE_EXCEEDED', 'tasks[1].queue']);
  // The first frame may be stored already, so it stays as it was.
  assert.deepEqual(sent(first), ['0 #1: late a', '0 #2: b']);
  assert.deepEqual(sent(second), ['1 #1: mail.1 mail.3 mail.4 mail.5']);
  for (const frames of all) {
    frames.failAll(new PenstockError('CANCELLED', 'closed'));
    assert.equal(frames.bytes, 0);
  }
});
