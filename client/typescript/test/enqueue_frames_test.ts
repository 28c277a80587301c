// What an enqueue stream sends, and when: without a broker, with the time as an argument.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { EnqueueFrames, type FrameOptions } from '../src/enqueue_frames';
import { PenstockError } from '../src/errors';
import {
  decodeEnqueueStreamRequest,
  encodeTaskSpec,
  type EnqueueStreamRequest,
  type EnqueueStreamResponse,
} from '../src/gen/messages';
import { NotLeader } from '../src/rpc/status';
import { Reader } from '../src/wire';

const minute = 60_000;

class Stream {
  readonly frames: EnqueueFrames;
  readonly settled: string[] = [];

  constructor(options: Partial<FrameOptions> = {}) {
    this.frames = new EnqueueFrames({
      producerId: Buffer.alloc(16, 7),
      partition: 0,
      failFast: false,
      reconnect: { min: 0, max: 0 },
      ...options,
    });
  }

  add(name: string, { size = 0, deadline = 30_000 } = {}): void {
    const payload = Buffer.alloc(size, name);
    const done = (error: PenstockError | undefined, results: readonly { taskId: string }[], first: number): void => {
      this.settled.push(`${name}: ${error === undefined ? results[first]!.taskId : `${error.code} ${error.message}`}`);
    };
    this.frames.add(1, (w) => encodeTaskSpec(w, { queue: 'q', type: name, payload }), deadline, done);
  }

  /** The frames that are sent now, as `number: type type`. */
  sent(now = 0): string[] {
    const frames: string[] = [];
    for (let message = this.frames.next(now); message !== undefined; message = this.frames.next(now)) {
      const request: EnqueueStreamRequest = decodeEnqueueStreamRequest(new Reader(message, 5), message.length);
      assert.equal(message.readUInt32BE(1), message.length - 5);
      assert.deepEqual(request.producerId, Buffer.alloc(16, 7));
      frames.push(`${request.frameNumber}: ${request.tasks.map(({ type }) => type).join(' ')}`);
    }
    return frames;
  }

  answer(frameNumber: number, answer: Partial<EnqueueStreamResponse> & { ids?: string[] } = {}, now = 0): void {
    const results = (answer.ids ?? []).map((taskId) => ({ taskId, duplicate: false, replaced: false }));
    const response = { frameNumber, results, errorCode: 0, errorMessage: '', errorDetails: [], retryDelay: undefined };
    this.frames.onAnswer({ ...response, ...answer }, now);
  }
}

const cut = new PenstockError('UNAVAILABLE', 'the connection broke');

test('calls that are made together go in one frame', () => {
  const stream = new Stream();
  stream.add('a');
  stream.add('b');
  assert.deepEqual(stream.sent(), ['1: a b']);
  stream.answer(1, { ids: ['id-a', 'id-b'] });
  assert.deepEqual(stream.settled, ['a: id-a', 'b: id-b']);
  assert.ok(stream.frames.idle);
  assert.equal(stream.frames.bytes, 0);
});

test('with some frames under way small ones wait for company', () => {
  const stream = new Stream();
  for (const name of ['a', 'b', 'c']) {
    stream.add(name);
    assert.equal(stream.sent().length, 1);
  }
  stream.add('d');
  stream.add('e');
  assert.deepEqual(stream.sent(), []);
  stream.answer(1, { ids: ['id-a'] });
  assert.deepEqual(stream.sent(), ['4: d e']);
});

test('after a cut a frame is sent again under its number, before newer ones', () => {
  const stream = new Stream();
  stream.add('a');
  stream.sent();
  stream.add('b');
  stream.sent();
  stream.frames.onCut(cut, 10);
  stream.add('c');
  assert.deepEqual(stream.sent(20), ['1: a', '2: b', '3: c']);
  assert.deepEqual(stream.settled, []);
});

test('a frame that the broker may have forgotten is not sent again', () => {
  const stream = new Stream();
  stream.add('a', { deadline: 60 * minute });
  stream.sent(0);
  stream.frames.onCut(cut, 8 * minute);
  assert.deepEqual(stream.sent(8 * minute), ['1: a']);
  stream.frames.onCut(cut, 9 * minute);
  assert.deepEqual(stream.sent(9 * minute), []);
  assert.deepEqual(stream.settled, ['a: DEADLINE_EXCEEDED the connection broke; the outcome is unknown']);
  assert.equal(stream.frames.bytes, 0);
});

test('a stream that is not let in fails all calls, and says which may be stored', () => {
  const stream = new Stream();
  stream.add('a');
  stream.sent();
  stream.frames.onCut(cut, 0);
  stream.add('b');
  stream.sent();
  stream.add('c');
  stream.frames.onCut(new PenstockError('UNAUTHENTICATED', 'who?'), 0);
  assert.deepEqual(stream.settled, [
    'a: UNAUTHENTICATED who?; the outcome is unknown',
    'b: UNAUTHENTICATED who?',
    'c: UNAUTHENTICATED who?',
  ]);
  assert.ok(stream.frames.idle);
  assert.equal(stream.frames.bytes, 0);
});

test('a frame that may be stored is not divided when its right is gone', () => {
  const stream = new Stream();
  stream.add('a');
  stream.add('b');
  stream.sent();
  stream.frames.onCut(cut, 0);
  stream.sent();
  stream.answer(1, { errorCode: 7, errorMessage: 'no' });
  assert.deepEqual(stream.sent(), []);
  assert.deepEqual(stream.settled, [
    'a: PERMISSION_DENIED no; the outcome is unknown',
    'b: PERMISSION_DENIED no; the outcome is unknown',
  ]);
});

test('a refusal of a frame harms only the call that is to blame', () => {
  const stream = new Stream();
  for (const name of ['a', 'b', 'c']) stream.add(name);
  stream.sent();
  stream.answer(1, { errorCode: 3, errorMessage: 'tasks[1].type: is wrong' });
  assert.deepEqual(stream.sent(), ['2: a', '3: b', '4: c']);
  stream.answer(2, { ids: ['id-a'] });
  stream.answer(3, { errorCode: 3, errorMessage: 'tasks[0].type: is wrong' });
  stream.answer(4, { ids: ['id-c'] });
  assert.deepEqual(stream.settled, ['a: id-a', 'b: INVALID_ARGUMENT tasks[0].type: is wrong', 'c: id-c']);
});

test('what a busy broker refuses is sent again when it says', () => {
  const stream = new Stream();
  stream.add('a');
  stream.sent(0);
  stream.answer(1, { errorCode: 8, errorMessage: 'the queue is full', retryDelay: 500 }, 0);
  assert.deepEqual(stream.sent(400), []);
  assert.deepEqual(stream.sent(501), ['1: a']);
  assert.deepEqual(stream.settled, []);
});

test('a refusal that outlasts the deadline is the answer', () => {
  const stream = new Stream();
  stream.add('a', { deadline: 1000 });
  stream.sent(0);
  stream.answer(1, { errorCode: 8, errorMessage: 'the queue is full', retryDelay: 2000 }, 0);
  assert.deepEqual(stream.settled, ['a: RESOURCE_EXHAUSTED the queue is full']);
});

test('repetitions of refused frames are few', () => {
  const stream = new Stream();
  for (let i = 0; i < 40; i++) {
    stream.add(`t${i}`);
    stream.frames.next(0);
    stream.answer(i + 1, { errorCode: 8, errorMessage: 'busy', retryDelay: 1 }, 0);
  }
  const again = stream.sent(2).length;
  assert.ok(again >= 10 && again <= 14, `${again} repetitions`);
});

test('a call that is larger than the broker takes is refused, and others are not', () => {
  const stream = new Stream();
  stream.add('large', { size: 5000 });
  stream.sent();
  stream.add('small');
  stream.sent();
  stream.frames.onCut(new PenstockError('RESOURCE_EXHAUSTED', 'Received message larger than max (5042 vs. 4096)'), 0);
  assert.deepEqual(stream.sent(), ['2: small']);
  assert.match(stream.settled[0]!, /^large: INVALID_ARGUMENT payload: .* at most 4096; see limits.message/);
  assert.throws(() => stream.add('larger', { size: 6000 }), { field: 'payload', limit: 'limits.message' });
});

test('a frame has at most 1 MiB, and a larger call travels alone', () => {
  const stream = new Stream();
  stream.add('a', { size: 600_000 });
  stream.add('b', { size: 600_000 });
  stream.add('c', { size: 2_000_000 });
  assert.deepEqual(stream.sent(), ['1: a', '2: b', '3: c']);
});

test('calls fail when their time is up, and say whether they may have been stored', () => {
  const stream = new Stream();
  stream.add('sent', { deadline: 100 });
  stream.sent(0);
  stream.frames.onCut(cut, 10);
  stream.add('unsent', { deadline: 200 });
  stream.frames.onTime(150, cut);
  assert.deepEqual(stream.settled, ['sent: DEADLINE_EXCEEDED the connection broke; the outcome is unknown']);
  stream.frames.onTime(250, cut);
  assert.equal(stream.settled[1], 'unsent: DEADLINE_EXCEEDED the connection broke; nothing was sent');
  assert.ok(stream.frames.idle);
  assert.equal(stream.frames.bytes, 0);
});

test('a call that has failed as not stored leaves the frame that it shares', () => {
  const stream = new Stream();
  stream.add('refused', { deadline: 100 });
  stream.add('patient');
  stream.sent();
  stream.answer(1, { errorCode: 8, errorMessage: 'full', retryDelay: 500 });
  stream.add('unsent', { deadline: 100 });
  stream.add('later');
  stream.frames.onTime(150, cut);
  assert.deepEqual(stream.settled, [
    'refused: RESOURCE_EXHAUSTED full',
    'unsent: DEADLINE_EXCEEDED the connection broke; nothing was sent',
  ]);
  assert.deepEqual(stream.sent(1000), ['1: patient', '2: later']);
});

test('with fail-fast a cut fails what was under way', () => {
  const stream = new Stream({ failFast: true });
  stream.add('a');
  stream.sent();
  stream.frames.onCut(cut, 0);
  assert.deepEqual(stream.settled, ['a: UNAVAILABLE the connection broke; the outcome is unknown']);
});

test('with fail-fast in a cluster every address is tried, and only what a leader may have stored is in doubt', () => {
  const stream = new Stream({ failFast: true });
  stream.add('a');
  stream.sent();
  stream.frames.onCut(cut, 0, false);
  stream.add('b');
  assert.deepEqual(stream.sent(), ['1: a', '2: b']);
  stream.frames.onCut(new NotLeader('it follows', ''), 0, true);
  assert.deepEqual(stream.settled, ['a: UNAVAILABLE it follows; the outcome is unknown', 'b: UNAVAILABLE it follows']);
});

test('a frame waits for an earlier one with its unique key', () => {
  const stream = new Stream();
  const add = (type: string): void => {
    const spec = { queue: 'q', type, uniqueKey: { key: 'u' } };
    stream.frames.add(
      1,
      (w) => encodeTaskSpec(w, spec),
      minute,
      () => undefined,
      [spec],
    );
  };
  add('old');
  assert.deepEqual(stream.sent(), ['1: old']);
  add('new');
  assert.deepEqual(stream.sent(), []);
  stream.answer(1, { ids: ['a'] });
  assert.deepEqual(stream.sent(), ['2: new']);
});
