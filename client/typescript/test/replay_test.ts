// Replays with JavaScript's own concurrency. tests/features/replay has the random programs.
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { test, type TestContext } from 'node:test';
import { setTimeout } from 'node:timers/promises';
import { after, defineTask, onSignal, RejectError, type Steps, type TaskContext } from '../src/index';
import { waitForStep } from '../src/testing';
import { broker, client, forever, latch, makeWorker, noBackoff, stopOf, until, useBroker } from './worker_setup';

useBroker();

async function start(t: TestContext, handler: (task: TaskContext) => unknown) {
  const { worker, queue, lines } = makeWorker(t);
  const notes: unknown[] = [];
  worker.handle('note', (note) => (notes.push(note), note));
  worker.handle('a', (_, task) => handler(task)).start();
  const task = await client.enqueue(queue, 'a', null, noBackoff);
  const answer = async (step: string, signal = step, value?: unknown): Promise<void> => {
    await waitForStep(client, task.id, step);
    await client.signal(task, signal, value);
  };
  return { task, answer, notes, lines };
}

const fail = (error: unknown) => (): Promise<never> => Promise.reject(error);
const stateOf = async (id: string, step: string) =>
  (await client.getWorkflow(id)).steps.find(({ name }) => name === step)?.state;

type Wait = () => Promise<unknown>;
const races: Record<string, (waits: Wait[]) => Promise<unknown>> = {
  'a race': (waits) => Promise.race(waits.map((wait) => wait())),
  'Promise.any behind then': (waits) => Promise.any(waits.map((wait) => wait().then(String).finally(Date))),
  'a race of nested async functions': (waits) => {
    const inner = async (wait: Wait) => (await setTimeout(1), wait());
    return Promise.race(waits.map(async (wait) => [await inner(wait)]));
  },
  'a hand-made race': (waits) =>
    new Promise((resolve, reject) => waits.forEach((wait) => wait().then(resolve, reject))),
};

for (const [name, race] of Object.entries(races)) {
  test(`the loser of ${name} neither takes a signal nor suspends the handler`, async (t) => {
    const { task, answer, lines } = await start(t, async ({ step }) => {
      await race([() => step.waitForSignal('stop'), () => step.waitForSignal('message')]);
      await setTimeout(20);
      await step.waitForSignal('go');
      return (await step.waitForSignal('again', { signalName: 'stop', timeout: 0 }))?.value;
    });
    await answer('message');
    await answer('go', 'stop', 7);
    await answer('go');
    assert.deepEqual([await task.result(), lines], [7, []]);
  });
}

test('a wait that is hoisted out of a loop can be raced repeatedly', async (t) => {
  const { task, answer } = await start(t, async ({ step }) => {
    const approval = (async () => (await step.waitForSignal('approved')).value)();
    for (let day = 0; ; day++) if (await Promise.race([approval, step.sleep(`day${day}`, '1d')])) return day;
  });
  await waitForStep(client, task.id, 'day0');
  await broker.advance('1d');
  await answer('day1', 'approved', true);
  assert.equal(await task.result(), 1);
});

test('a timer that has beaten a step wins again, even if the handler then awaits that step', async (t) => {
  const winners: unknown[] = [];
  const { task, answer } = await start(t, async ({ step }) => {
    const release = latch<string>();
    const slow = step.run('slow', () => release);
    winners.push(await Promise.race([slow, setTimeout(100, 'timer')]));
    release.open('step');
    await slow;
    await step.waitForSignal('go');
  });
  await answer('go');
  await task.result();
  assert.deepEqual(winners, ['timer', 'timer']);
});

test('a step that has beaten a timer wins again, however slow the replay is', async (t) => {
  let runs = 0;
  const { task, answer } = await start(t, async ({ step }) => {
    const winner = await Promise.race([step.run('a', () => 'step'), runs++ ? setTimeout(0, 'timer') : forever()]);
    await step.waitForSignal('go');
    return winner;
  });
  await answer('go');
  assert.equal(await task.result(), 'step');
});

test('a short timer limits a wait for a signal', async (t) => {
  const { task } = await start(t, ({ step }) => Promise.race([step.waitForSignal('never'), setTimeout(100, 'timer')]));
  assert.equal(await task.result(), 'timer');
});

test('a timer that starts before the first use of task.step also limits a wait', async (t) => {
  const { task } = await start(t, (task) =>
    Promise.race([setTimeout(3000, 'timer'), task.step.waitForSignal('never')]),
  );
  assert.equal(await task.result(), 'timer');
});

test('a compensation is retried, and wrapping the final failure rejects the task', async (t) => {
  const effects: string[] = [];
  const { task } = await start(t, async ({ step }) => {
    try {
      await step.run('ship', () => (effects.push('ship'), Promise.reject(new Error('no courier'))));
    } catch (cause) {
      await step.run('refund', () => assert.equal(effects.push('refund'), 3));
      throw new RangeError('not shipped', { cause });
    }
  });
  const { deadReason, error } = await client.wait(task.id);
  assert.deepEqual([effects, deadReason, error!.type], [['ship', 'refund', 'refund'], 'rejected', 'RangeError']);
  assert.match(
    error!.message,
    /^not shipped .*the failure is final.*retry --from STEP` with the first step that the handler has undone/,
  );
});

test("a failure that waits in allSettled is retried despite a sibling's later steps", async (t) => {
  let calls = 0;
  const { task } = await start(t, async ({ step, id }) => {
    const flaky = async () => void (await step.run('flaky', () => assert.equal(++calls, 2)));
    const sibling = async () => {
      await step.run('first', () => until(async () => (await stateOf(id, 'flaky')) === 'failed'));
      await step.run('second', () => 2);
    };
    for (const each of await Promise.allSettled([flaky(), sibling()])) if ('reason' in each) throw each.reason;
  });
  await task.result();
  assert.equal(calls, 2);
});

for (const when of ['at once', 'after I/O']) {
  test(`a failure that waits in allSettled is retried if its branch first reads task.step ${when}`, async (t) => {
    let calls = 0;
    const { task } = await start(t, async (context) => {
      const run = async (name: string, body: () => unknown) => {
        if (when === 'after I/O') await setTimeout(1);
        return context.step.run(name, body);
      };
      const sibling = async () => {
        await run('first', () => until(async () => (await stateOf(context.id, 'flaky')) === 'failed'));
        await run('second', () => 2);
      };
      const flaky = async () => void (await run('flaky', () => assert.equal(++calls, 2)));
      for (const each of await Promise.allSettled([flaky(), sibling()])) if ('reason' in each) throw each.reason;
    });
    await task.result();
    assert.equal(calls, 2);
  });
}

test('a caught failure is final if a function first reads task.step after I/O', async (t) => {
  const effects: string[] = [];
  const { task, answer } = await start(t, async (context) => {
    const ship = async () => {
      await setTimeout(1);
      await context.step.run('ship', () => (effects.push('ship'), assert.fail()));
    };
    try {
      await ship();
    } catch {
      await context.step.run('refund', () => effects.push('refund'));
    }
    await context.step.waitForSignal('go');
  });
  await answer('go');
  await task.result();
  assert.deepEqual(effects, ['ship', 'refund']);
});

test('a wait does not suspend a branch that began before the first use of task.step', async (t) => {
  const { task } = await start(t, async (context) => {
    const asks = async () => {
      await until(() => stateOf(context.id, 'approved'));
      await context.step.run('ask', () => client.signal(context.id, 'approved', 7));
    };
    const waits = async () => (await setTimeout(1), await context.step.waitForSignal('approved'));
    return (await Promise.all([asks(), waits()]))[1].value;
  });
  assert.equal(await task.result(), 7);
});

test('waits that share a callback are no race, and no source text is read', async (t) => {
  const toString = t.mock.method(Function.prototype, 'toString');
  const listen = (waits: Promise<unknown>[], callback: () => void) => waits.forEach((wait) => void wait.then(callback));
  const { task, answer } = await start(t, async ({ step }) => {
    let count = 0;
    await Promise.race([step.run('a', () => 1), step.sleep('limit', '1h')]);
    listen([step.waitForSignal('one'), step.waitForSignal('two')], () => void Promise.resolve(count++));
    await step.waitForSignal('go');
    return count;
  });
  for (const name of ['one', 'two']) {
    await answer(name);
    await until(async () => (await stateOf(task.id, name)) === 'completed');
  }
  await answer('go');
  assert.deepEqual([await task.result(), toString.mock.callCount()], [2, 0]);
});

test('a replay stops if an error that cannot be restored leads it elsewhere', async (t) => {
  const reason = Symbol('reason');
  const { task, answer } = await start(t, async ({ step }) => {
    const thrown = await step.run('a', fail(reason)).catch((error: unknown) => error);
    await (thrown === reason ? step.waitForSignal('go') : step.run('other', () => 1));
  });
  await answer('go');
  assert.equal((await stopOf(task)).step, 'go');
  assert.equal(await stateOf(task.id, 'other'), undefined);
});

test("a step's timeout and retries apply before the handler sees an error", async (t) => {
  const signals: AbortSignal[] = [];
  const firstEnds = latch();
  const retryPolicy = { initialBackoff: '1h', jitter: 0 };
  const { task } = await start(t, async ({ step }) => {
    await step.run('quick', ({ attempt }) => assert.equal(attempt, 3), noBackoff);
    await step.run('rejected', fail(new RejectError('no')), { retryPolicy }).catch(String);
    await step.run('stuck', ({ signal }) => (signals.push(signal) === 1 ? firstEnds : forever()), {
      timeout: 5,
      maxAttempts: 2,
      retryPolicy,
    });
  });
  assert.equal((await waitForStep(client, task.id, 'stuck')).attempts, 1);
  firstEnds.open(); // A stuck body would delay the retry.
  await broker.advance('1h');
  await assert.rejects(task.result(), /exceeded its timeout of 5ms.*used up its attempts/);
  assert.deepEqual(
    signals.map(({ aborted }) => aborted),
    [true, true],
  );
});

test('select returns its winner', async (t) => {
  const { task, answer } = await start(t, async ({ step, queue }) => {
    const first = await step.select('first', { ok: onSignal<number>('approved'), late: after('1d') });
    const note = defineTask<{ n: number }>(queue, 'note').with({ n: first.case === 'ok' ? first.value : 0 });
    return step.select('second', { note, late: after('1d') });
  });
  await answer('first', 'approved', 7);
  assert.deepEqual(await task.result(), { case: 'note', value: { n: 7 }, sender: '' });
});

test('a body that ends after a cancellation is still followed by its deferred task', async (t) => {
  const entered = latch();
  const { task, notes } = await start(t, async ({ step, signal }) => {
    await step.defer('release', 'note', 'release');
    await step.run('charge', async () => void (await Promise.all([once(signal, 'abort'), entered.open()])));
    await step.defer('refund', 'note', 'refund');
    await step.run('ship', () => notes.push('ship'));
  });
  await entered;
  await client.cancel(task.id);
  assert.deepEqual([(await client.wait(task.id)).state, notes], ['cancelled', ['refund', 'release']]);
});

test('a replay keeps large results and the follow-up tasks of completed bodies, and repeats no log line', async (t) => {
  const large = 'x'.repeat(800_000);
  const { task, answer, notes } = await start(t, async (context) => {
    const { step, queue } = context;
    context.log('begin');
    await step.run('kept', () => context.enqueue(queue, 'note', 'kept'));
    await step.run('failed', () => (context.enqueue(queue, 'note', 'dropped'), assert.fail())).catch(String);
    for (const name of 'abcd') assert.ok((await step.run(name, () => name + large)) === name + large);
    for (const name of ['one', 'two']) {
      const wait = step.waitForSignal(name);
      context.log(name);
      await wait;
    }
    context.log('end');
  });
  await answer('one');
  await answer('two');
  await task.result();
  await until(() => notes.length);
  const [{ queue }, { lines }] = [await client.get(task.id), await client.log(task.id)];
  assert.deepEqual([notes, (await client.queues.get(queue)).stats!.enqueuedTotal], [['kept'], 2]);
  assert.deepEqual(
    lines.map(({ text }) => text),
    ['begin', 'one', 'two', 'end'],
  );
});

test('a wait suspends the task from inside a hand-made promise', async (t) => {
  const wrap = (step: Steps) => new Promise((resolve) => step.waitForSignal('two').then(({ value }) => resolve(value)));
  const { task, answer, lines } = await start(t, async ({ step }) => {
    await step.waitForSignal('one');
    return wrap(step);
  });
  await answer('one');
  await answer('two', 'two', 2);
  assert.deepEqual([await task.result(), lines], [2, []]);
});

test("the promises of bodies and of other handlers stay native during a durable handler's run", async (t) => {
  const isNative = () => Object.getPrototypeOf(forever()) === Promise.prototype;
  const { task } = await start(t, ({ step }) =>
    step.run('a', async () => [isNative(), await (await start(t, isNative)).task.result()]),
  );
  assert.deepEqual(await task.result(), [true, true]);
});

test('a body that the handler aborts has failed before the next step starts, and does not run again', async (t) => {
  let bodies = 0;
  const { task, answer } = await start(t, async ({ step, id }) => {
    const abort = new AbortController();
    const slow = step.run('slow', () => (bodies++, setTimeout(1e6, 0, { signal: abort.signal })));
    await Promise.race([slow, step.run('fast', () => until(() => bodies > 0))]);
    abort.abort();
    const stored = await step.run('next', async () => {
      const step = (await client.getWorkflow(id)).steps.find(({ name }) => name === 'slow');
      return [step?.state, step?.handled];
    });
    await step.waitForSignal('go');
    return stored;
  });
  await answer('go');
  assert.deepEqual([await task.result(), bodies], [['failed', true], 1]);
});

test("every run can read the body of an error's response", async (t) => {
  const bodies: unknown[] = [];
  const { task, answer } = await start(t, async ({ step }) => {
    const error = Object.assign(new Error('conflict'), { response: new Response('{"code":7}', { status: 409 }) });
    bodies.push(await step.run('ship', fail(error)).catch(({ response }: typeof error) => response.json()));
    await step.waitForSignal('go');
  });
  await answer('go');
  await task.result();
  assert.deepEqual(bodies, [{ code: 7 }, { code: 7 }]);
});
