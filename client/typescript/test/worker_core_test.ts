// What a worker asks of the broker and tells it: without threads or a broker, with the time as an argument.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import {
  decodeWorkRequest,
  encodeTaskOutcome,
  encodeTaskStart,
  type TaskOutcomeInit,
  type WorkRequest,
} from '../src/gen/messages';
import { Reader, Writer } from '../src/wire';
import { Claims } from '../src/worker/claims';
import { Completions } from '../src/worker/completions';
import { WorkerCore, type Cancel } from '../src/worker/core';
import { outcomeDone, outcomeOther, type CoreOptions } from '../src/worker/protocol';

const lease = 30_000;

/** A worker whose main thread is this test. */
class Rig {
  readonly claims = Claims.make(64);
  readonly completions = Completions.create(['work']);
  readonly core: WorkerCore;
  readonly cancels: Cancel[] = [];
  private token = 0;

  constructor(options: Partial<CoreOptions> = {}) {
    this.core = new WorkerCore(
      {
        concurrency: 2,
        prefetch: 0,
        prefetchMost: 0,
        lease,
        confirmDeaths: true,
        reportInvalid: false,
        reconnect: { min: 100, max: 10_000 },
        typeLimits: new Map(),
        batchWaits: new Map(),
        ...options,
      },
      this.claims,
      this.completions,
    );
    this.core.onWelcome(false, lease, [], [], 0);
  }

  /** The place of a new delivery; -1: it is not wanted. */
  deliver(id: string, { now = 0, type = 'work', runTimeout = 0, lastAttempt = false } = {}): number {
    const w = new Writer();
    encodeTaskStart(w, { taskId: id, fencingToken: ++this.token });
    return (
      this.core.onDelivery(
        { id, lease: Buffer.from(w.written()), queue: 'q', attempt: 1, maxAttempts: 2, type, runTimeout, lastAttempt },
        now,
        this.cancels,
      ) ?? -1
    );
  }

  begin(index: number, now = 0): boolean {
    const begun = this.claims.start(index, now);
    this.core.onStarts();
    return begun;
  }

  end(
    index: number,
    now: number,
    outcome: TaskOutcomeInit = { completed: {} },
    handlerTime = now - this.claims.startOf(index)!,
  ): void {
    const w = new Writer();
    encodeTaskOutcome(w, outcome);
    this.core.onFinish(index, outcome.completed ? outcomeDone : outcomeOther, w.written(), 0, w.pos, now, handlerTime);
  }

  /** The request that the worker sends now; undefined: it has nothing to say. */
  request(now = 0): WorkRequest | undefined {
    if (!this.core.wantsRequest(now)) return undefined;
    const w = new Writer();
    this.core.writeRequest(w, now);
    assert.ok(w.pos <= this.core.limits.message);
    return decodeWorkRequest(new Reader(w.written()), w.pos);
  }
}

const outcomeOf = (request: WorkRequest | undefined): string[] =>
  request!.outcomes.map((outcome) => {
    const kind = (['completed', 'failed', 'snoozed', 'released', 'cancelled'] as const).find((name) => outcome[name]);
    return `${outcome.taskId} ${kind}`;
  });

test('a worker asks for as many tasks as it has slots, and again when they come free', () => {
  const rig = new Rig();
  assert.equal(rig.request()!.credit, 2);
  const index = rig.deliver('a');
  rig.begin(index);
  assert.deepEqual(
    rig.request()!.starts.map(({ taskId }) => taskId),
    ['a'],
  );
  rig.end(index, 50);
  const request = rig.request(50)!;
  assert.equal(request.credit, 1);
  assert.equal(request.frameNumber, 1);
  assert.deepEqual(outcomeOf(request), ['a completed']);
  assert.equal(request.outcomes[0]!.runDuration, 50);
});

test('a third of the lease without a word is followed by an empty request', () => {
  const rig = new Rig();
  rig.request();
  assert.equal(rig.request(lease / 3 - 1), undefined);
  assert.equal(rig.core.nextTime(0), lease / 3);
  assert.deepEqual(rig.request(lease / 3)!.outcomes, []);
});

test('outcomes are told until they are acknowledged, before newer ones', () => {
  const rig = new Rig();
  const [a, b] = [rig.deliver('a'), rig.deliver('b')];
  rig.begin(a);
  rig.begin(b);
  rig.end(a, 1);
  rig.request(1);
  rig.core.onDisconnected();
  rig.end(b, 2);
  assert.equal(rig.request(2), undefined);
  assert.deepEqual(rig.core.held(), [
    { taskId: 'a', fencingToken: 1, started: true },
    { taskId: 'b', fencingToken: 2, started: true },
  ]);
  rig.core.onWelcome(true, lease, [], [], 3);
  const request = rig.request(3)!;
  assert.deepEqual(outcomeOf(request), ['a completed', 'b completed']);
  assert.equal(rig.core.settled, false);
  rig.core.onAcknowledged(request.frameNumber, 3);
  assert.equal(rig.core.settled, true);
});

test('a task that was given to others is cancelled, and its outcome is not told', () => {
  const rig = new Rig();
  const index = rig.deliver('a');
  rig.begin(index);
  rig.core.onDisconnected();
  assert.deepEqual(rig.core.onWelcome(true, lease, ['a'], [], 5), [{ index, reason: 'lease_lost' }]);
  rig.request(5);
  rig.end(index, 6);
  assert.deepEqual(rig.request(6)!.outcomes, []);
  assert.equal(rig.core.idle, true);
});

test('a task that is delivered again takes the place of the old run', () => {
  const rig = new Rig();
  const old = rig.deliver('a');
  rig.begin(old);
  const again = rig.deliver('a');
  assert.notEqual(again, old);
  assert.deepEqual(rig.cancels, [{ index: old, reason: 'lease_lost' }]);
  rig.begin(again);
  rig.end(old, 1);
  rig.end(again, 2);
  const { outcomes } = rig.request(2)!;
  assert.deepEqual(
    outcomes.map(({ fencingToken }) => fencingToken),
    [2],
  );
});

test('an attempt that takes too long fails, and its handler is shown as stuck until it ends', () => {
  const rig = new Rig();
  const index = rig.deliver('a', { runTimeout: 1000 });
  rig.begin(index, 10);
  rig.request(10);
  assert.equal(rig.core.nextTime(10), 1010);
  assert.deepEqual(rig.core.onTime(1009), []);
  assert.deepEqual(rig.core.onTime(1010), [{ index, reason: 'timeout' }]);
  const request = rig.request(1010)!;
  assert.equal(request.outcomes[0]!.failed!.error!.message, 'the attempt exceeded its run timeout of 1s');
  assert.deepEqual(request.stuckTaskIds, ['a']);
  // It keeps its slot.
  assert.equal(request.credit, 0);
  rig.end(index, 5000);
  const later = rig.request(5000)!;
  assert.deepEqual([later.stuckChanged, later.stuckTaskIds, later.outcomes, later.credit], [true, [], [], 1]);
});

test('tasks that the main thread does not begin go back after a second, and no more are asked for', () => {
  const rig = new Rig();
  assert.equal(rig.request()!.credit, 2);
  const [a, b] = [rig.deliver('a'), rig.deliver('b')];
  rig.begin(a);
  rig.request(0);
  rig.core.onTime(999);
  assert.equal(rig.request(999), undefined);
  rig.core.onTime(1000);
  const request = rig.request(1000)!;
  assert.deepEqual(outcomeOf(request), ['b released']);
  assert.equal(request.credit, 0);
  // The main thread comes to it at last.
  assert.equal(rig.begin(b, 3000), false);
  rig.core.onDropped(b);
  assert.equal(rig.request(3000)!.credit, 1);
});

test('the last progress goes with every outcome, also on a new stream', () => {
  for (const outcome of [{ completed: {} }, { failed: {} }, { snoozed: { steps: ['nap'] } }]) {
    const rig = new Rig();
    const index = rig.deliver('a');
    rig.begin(index);
    rig.core.onProgress(index, 50, 'half');
    rig.end(index, 5, outcome);
    assert.equal(rig.request(5)!.progressReports[0]?.text, 'half');
    rig.core.onDisconnected();
    rig.core.onWelcome(true, lease, [], [], 10);
    assert.equal(rig.request(10)!.progressReports[0]?.text, 'half');
  }
});

test('what a handler said goes before its outcome, and a checkpoint is told again after a cut', () => {
  const rig = new Rig();
  const index = rig.deliver('a');
  rig.begin(index);
  rig.core.onProgress(index, 50, 'half');
  rig.core.onCheckpoint(index, Buffer.from('page 7'));
  rig.core.onLog(index, 0, 'hello');
  const first = rig.request()!;
  assert.deepEqual(
    first.progressReports.map(({ percent, text, checkpoint }) => [percent, text, String(checkpoint)]),
    [[50, 'half', 'page 7']],
  );
  assert.deepEqual(
    first.logReports[0]!.lines.map(({ text }) => text),
    ['hello'],
  );
  rig.end(index, 5, { failed: {} });
  rig.core.onDisconnected();
  rig.core.onWelcome(true, lease, [], [], 10);
  const again = rig.request(10)!;
  assert.equal(String(again.progressReports[0]!.checkpoint), 'page 7');
  assert.deepEqual(outcomeOf(again), ['a failed']);
});

test('a worker that drains gives back what has not begun, and asks for nothing', () => {
  const rig = new Rig();
  rig.request();
  const [a] = [rig.deliver('a'), rig.deliver('b')];
  rig.begin(a);
  rig.core.drain();
  const request = rig.request()!;
  assert.deepEqual(outcomeOf(request), ['b released']);
  assert.deepEqual([request.draining, request.credit], [true, 0]);
  assert.equal(rig.deliver('c'), -1);
  assert.deepEqual(outcomeOf(rig.request()), ['c released']);
  assert.equal(rig.core.running, 1);
});

test('tasks that do not end are handed back as if they had not begun', () => {
  const rig = new Rig();
  const index = rig.deliver('a');
  rig.begin(index);
  rig.request();
  rig.core.drain();
  assert.deepEqual(rig.core.runningTasks(), [{ index, reason: 'shutdown' }]);
  rig.core.handBackRunning();
  const request = rig.request(5)!;
  assert.deepEqual(outcomeOf(request), ['a released']);
  assert.equal(request.outcomes[0]!.runDuration, undefined);
});

test('a type with a concurrency of its own is asked for apart', () => {
  const rig = new Rig({ typeLimits: new Map([['heavy', 1]]) });
  assert.deepEqual(rig.request()!.typeCredits, [{ type: 'heavy', credit: 1 }]);
  const index = rig.deliver('a', { type: 'heavy' });
  rig.begin(index);
  assert.deepEqual(rig.request()!.typeCredits, []);
  rig.end(index, 1);
  assert.deepEqual(rig.request(1)!.typeCredits, [{ type: 'heavy', credit: 1 }]);
});

test('a task that is cancelled before it begins never does', () => {
  const rig = new Rig();
  const [waiting, running] = [rig.deliver('a'), rig.deliver('b')];
  rig.begin(running);
  const cancels: Cancel[] = [];
  rig.core.onCancelled('a', cancels);
  rig.core.onCancelled('b', cancels);
  assert.deepEqual(cancels, [{ index: running, reason: 'cancelled' }]);
  assert.equal(rig.claims.start(waiting, 1), false);
  assert.deepEqual(outcomeOf(rig.request()), ['a cancelled']);
});

test('while runs are short, starts travel with their outcomes', () => {
  const rig = new Rig();
  rig.request();
  for (let i = 0; i < 16; i++) {
    const index = rig.deliver(`t${i}`);
    rig.begin(index, i);
    rig.end(index, i + 1);
    rig.request(i + 1);
  }
  const index = rig.deliver('next', { now: 100 });
  assert.equal(rig.claims.wantsStarts, false);
  rig.claims.start(index, 100);
  rig.end(index, 101);
  const { starts, outcomes } = rig.request(101)!;
  assert.deepEqual([starts, outcomes.map(({ taskId }) => taskId)], [[], ['next']]);
  // One that goes on for longer is told after a while.
  const long = rig.deliver('long', { now: 200 });
  rig.claims.start(long, 200);
  rig.core.onTime(300);
  assert.deepEqual(
    rig.request(300)!.starts.map(({ taskId }) => taskId),
    ['long'],
  );
});

test('a last attempt is confirmed only by the acknowledgement of its start, and its run timeout counts from then', () => {
  const rig = new Rig();
  const [index, refused] = ['a', 'b'].map((id) => rig.deliver(id, { lastAttempt: true, runTimeout: 100 }));
  rig.begin(index!);
  rig.begin(refused!);
  const { frameNumber, starts } = rig.request()!;
  assert.deepEqual([frameNumber, starts.length, rig.core.onTime(500), rig.core.messages], [1, 2, [], []]);
  rig.core.onStale('b', 2, rig.cancels);
  rig.core.onAcknowledged(frameNumber, 500);
  assert.deepEqual(rig.core.messages, [{ kind: 'confirmed', indexes: [index] }]);
  assert.equal(rig.core.nextTime(500), 600);
});

test('a resumed session confirms only the starts that its Hello listed', () => {
  const rig = new Rig();
  const [listed, later] = ['a', 'b'].map((id) => rig.deliver(id, { lastAttempt: true }));
  rig.begin(listed!);
  rig.request();
  rig.core.onDisconnected();
  rig.core.held();
  rig.begin(later!);
  rig.core.onWelcome(true, lease, [], [], 1);
  assert.deepEqual(rig.core.messages.splice(0), [{ kind: 'confirmed', indexes: [listed] }]);
  rig.core.onAcknowledged(rig.request(1)!.frameNumber, 2);
  assert.deepEqual(rig.core.messages, [{ kind: 'confirmed', indexes: [later] }]);
});

test('an outcome that exceeds a lowered message limit is reported as invalid, and settles when acknowledged', () => {
  const rig = new Rig({ reportInvalid: true });
  for (const [id, size] of Object.entries({ small: 1, large: 4096 })) {
    const index = rig.deliver(id);
    rig.begin(index);
    rig.end(index, 1, { completed: { result: Buffer.alloc(size) } });
  }
  rig.core.limits = { ...rig.core.limits, message: 2048 };
  const { frameNumber } = rig.request()!;
  assert.deepEqual(
    rig.core.messages.splice(0).flatMap((each) => (each.kind === 'invalid' ? [each.id, each.sequence] : [])),
    ['large', 1],
  );
  rig.core.onAcknowledged(frameNumber, 2);
  assert.deepEqual(rig.core.messages, [
    { kind: 'death', id: 'large', confirmed: true },
    { kind: 'settled', sequence: 2 },
  ]);
});

test('only the time in the handler decides whether a run was short', () => {
  const rig = new Rig();
  const run = (handlerTime: number): boolean => {
    const index = rig.deliver('a');
    rig.begin(index);
    rig.end(index, 50, { completed: {} }, handlerTime);
    return rig.claims.wantsStarts;
  };
  for (let i = 0; i < 15; i++) assert.ok(run(1));
  assert.deepEqual([run(1), run(20)], [false, true]);
});

test('a failure that the broker refuses is not a death', () => {
  const rig = new Rig();
  for (const id of ['a', 'b']) rig.begin(rig.deliver(id, { lastAttempt: true, runTimeout: 10 }));
  rig.core.onAcknowledged(rig.request()!.frameNumber, 0);
  rig.core.onTime(10);
  const { frameNumber } = rig.request(10)!;
  rig.core.onStale('a', 1, rig.cancels);
  rig.core.onAcknowledged(frameNumber, 11);
  assert.deepEqual(rig.core.messages.slice(1), [
    { kind: 'death', id: 'a', confirmed: false },
    { kind: 'death', id: 'b', confirmed: true },
  ]);
});

test('resent outcomes respect a message limit that has shrunk', () => {
  const rig = new Rig();
  const message = 128 << 10;
  rig.core.limits = { ...rig.core.limits, message: 4 << 20 };
  for (const [id, size] of Object.entries({ a: 70_000, b: message - 300, c: message, d: 70_000 })) {
    const index = rig.deliver(id);
    rig.begin(index);
    rig.end(index, 1, { completed: { result: Buffer.alloc(size) } });
  }
  assert.equal(rig.request()!.outcomes.length, 4);
  rig.core.limits.message = message;
  rig.core.onWelcome(true, lease, [], [], 2);
  assert.deepEqual(
    [1, 2, 3].flatMap(() => outcomeOf(rig.request(2))),
    ['a completed', 'b completed', 'c failed', 'd completed'],
  );
});

test('streams that end right after the Welcome are retried with backoff', (t) => {
  t.mock.method(Math, 'random', () => 1);
  const { core } = new Rig();
  const pauses = [1, 1, 1, 1, 1, 5000].map((lifetime) => {
    core.onWelcome(true, lease, [], [], 0);
    return core.reconnectPause(lifetime);
  });
  assert.deepEqual(pauses, [100, 200, 400, 800, 800, 100]);
});

test('a worker that hands tasks back revokes its remaining credit first', () => {
  const rig = new Rig({ concurrency: 10 });
  rig.request();
  rig.deliver('a');
  rig.core.onTime(1000);
  assert.equal(rig.core.wantsNewStream, true);
  rig.core.writeLastRequest(new Writer());
  assert.equal(rig.request(1000), undefined);
  rig.core.onWelcome(true, lease, [], [], 1001);
  const request = rig.request(1001)!;
  assert.deepEqual([outcomeOf(request), request.credit], [['a released'], 0]);
});
