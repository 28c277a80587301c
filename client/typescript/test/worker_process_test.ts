// The worker command, and sandboxed handlers under it.
import assert from 'node:assert/strict';
import { execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { describe, test, type TestContext } from 'node:test';
import { promisify } from 'node:util';
import type { SandboxOptions } from '../src/index';
import { inheritedOptions } from '../src/sandbox/bootstrap';
import { broker, client, forever, latch, makeWorker, until, useBroker } from './worker_setup';

const app = join(__dirname, 'programs/worker_app.js');
const exportApp = `module.exports = require(${JSON.stringify(app)}).worker`;

function directory(t: TestContext, files: Record<string, string> = {}): string {
  const path = mkdtempSync(join(tmpdir(), 'penstock-command-'));
  t.after(() => rmSync(path, { recursive: true }));
  for (const [name, text] of Object.entries(files)) writeFileSync(join(path, name), text);
  return path;
}

function command(t: TestContext, args: string[], env = {}, cwd?: string) {
  const child = spawn(process.execPath, ['--title=inherited', join(__dirname, 'programs/worker_command.js'), ...args], {
    stdio: ['ignore', 'ignore', 'pipe'],
    env: { ...process.env, PENSTOCK_ENDPOINT: broker.endpoint, ...env },
    cwd,
  });
  t.after(() => child.kill('SIGKILL'));
  let output = '';
  child.stderr.on('data', (text) => (output += String(text)));
  const exitCode = once(child, 'close').then(([code]) => code);
  const printed = (pattern: RegExp) =>
    until(() => pattern.exec(output)).catch(() => assert.fail(`no ${pattern} in ${output}`));
  return { child, exitCode, printed };
}

function sandboxed(t: TestContext, queue: string, sandbox: SandboxOptions = {}, env = {}) {
  const run = async (type: string) => (await client.enqueue(queue, type, 1, { maxAttempts: 1 })).result();
  return {
    run,
    ...command(t, [app, '-Q', queue], { SANDBOXED: '1', WORKER_OPTIONS: JSON.stringify({ sandbox }), ...env }),
  };
}

function hasEnded(pid: string): boolean {
  try {
    return readFileSync(`/proc/${pid}/stat`, 'utf8').includes(') Z ');
  } catch {
    return true;
  }
}

describe('worker processes', { concurrency: 3 }, () => {
  useBroker();

  test("a sandbox ignores stop signals, despite the application's listeners", async (t) => {
    assert.equal(await sandboxed(t, 'signalled', {}, { EXIT_ON_SIGTERM: '1' }).run('signalled'), 'survived');
  });

  test('metrics cover sandbox processes that were recycled or crashed', async (t) => {
    const options = { sandbox: { maxTasks: 1 }, healthAddress: '127.0.0.1:0' };
    const { run, printed } = sandboxed(t, 'counted', {}, { WORKER_OPTIONS: JSON.stringify(options) });
    const [, address] = await printed(/\/metrics on (\S+)\n/);
    assert.notEqual(await run('pid'), await run('pid'));
    await assert.rejects(run('exit'));
    const text = await (await fetch(`http://${address}/metrics`)).text();
    assert.deepEqual(text.match(/(attempts_total{.*}|busy_slots) [1-9].*/g), [
      'attempts_total{type="exit",outcome="failed"} 1',
      'attempts_total{type="pid",outcome="completed"} 2',
    ]);
  });

  test('a handler that outlives the shutdown counts once in the metrics, and the logs have fields', async (t) => {
    const records = new Map<string, unknown>();
    const log = (fields: unknown, message: string): void => void records.set(message, fields);
    const { worker, queue } = makeWorker(t, { logger: { info: log, warn: log, error: log } });
    assert.match(worker.metrics(), /^penstock_worker_slots 10$/m);
    const [started, ended] = [latch(), latch()];
    worker.handle('slow', () => {
      started.open();
      return ended;
    });
    worker.start();
    await client.enqueue(queue, 'slow');
    await started;
    await worker.stop();
    ended.open();
    await until(() => worker.health.running === 0);
    assert.deepEqual(worker.metrics().match(/outcome=.* [1-9].*/g), ['outcome="released"} 1']);
    assert.deepEqual(records.get('connected to the broker'), { broker: broker.endpoint });
    assert.deepEqual(records.get('draining; running tasks: 1'), { running: 1 });
  });

  test('start and stop hooks that hang do not block the shutdown', { timeout: 120_000 }, async (t) => {
    const [starting, stopping] = [makeWorker(t), makeWorker(t)];
    const [opened, closed] = [latch(), latch()];
    starting.worker.on('start', () => opened).on('stop', closed.open);
    stopping.worker.on('stop', forever);
    for (const { worker } of [starting, stopping]) worker.handle('idle', forever).start();
    await Promise.all([starting.worker.stop(), stopping.worker.stop()]);
    assert.match(starting.lines.join(), /a start hook has not returned/);
    assert.match(stopping.lines.join(), /a stop hook has not returned/);
    opened.open();
    await closed;
  });

  test('an embedded worker never exits its process', async () => {
    const { stdout, stderr } = await promisify(execFile)(
      process.execPath,
      [join(__dirname, 'programs/embedded_worker.js')],
      {
        env: { ...process.env, PENSTOCK_ENDPOINT: broker.endpoint },
      },
    );
    assert.equal(stdout, 'maxStuck\nmaxStuck\n');
    assert.match(stderr, /the logger failed: unreachable/);
  });

  test('flags override the options, and stuck handlers exit with code 70', async (t) => {
    const { printed, exitCode } = command(t, [app, '--queues', 'a,b', '--concurrency', '1']);
    await printed(/worker=worker_app.js@.* queues=a,b concurrency=1 types=hang,block/);
    for (const queue of ['a', 'b']) await client.enqueue(queue, 'hang', 1, { runTimeout: 20, maxAttempts: 1 });
    assert.equal(await exitCode, 70);
  });

  test('a timed-out handler that blocks the event loop exits with code 70', async (t) => {
    // The exit follows the drain grace, so it also shows that the flag overrides the option.
    const env = { WORKER_OPTIONS: JSON.stringify({ drainGrace: '1h' }) };
    const { printed, exitCode } = command(t, [app, '-Q', 'blocked', '--drain-grace', '100ms'], env);
    await client.enqueue('blocked', 'block', 1, { runTimeout: 20, maxAttempts: 1 });
    assert.equal(await exitCode, 70);
    await printed(/blocks the event loop/);
  });

  test('one Ctrl-C that arrives twice, from the terminal and from npm, shuts down gracefully', async (t) => {
    const interrupt = "() => { for (const _ of [1, 2]) process.emit('SIGINT', 'SIGINT') }";
    const cwd = directory(t, { 'app.cjs': `${exportApp}.on('start', ${interrupt})` });
    assert.equal(await command(t, ['app.cjs'], {}, cwd).exitCode, 0);
  });

  test('a second signal exits the process', async (t) => {
    const interrupt = "() => { for (const name of ['SIGTERM', 'SIGINT']) process.emit(name, name) }";
    const cwd = directory(t, { 'app.cjs': `${exportApp}.on('start', ${interrupt})` });
    assert.equal(await command(t, ['app.cjs'], {}, cwd).exitCode, 130);
  });

  test('invalid usage names the remedy', async (t) => {
    const cwd = directory(t, { 'empty.mjs': '', 'starts.cjs': `(${exportApp}).start()` });
    const cases: [string[], number, RegExp][] = [
      [[app, '--concurrency', 'many'], 2, /positive integer/],
      [[app, '--drain-grace', 'soon'], 2, /must be a duration such as 30s/],
      [['missing.js'], 2, /does not exist/],
      [['empty.mjs'], 2, /export default worker/],
      [['starts.cjs'], 1, /without starting it/],
    ];
    for (const [args, code, message] of cases) {
      const { printed, exitCode } = command(t, args, {}, cwd);
      assert.equal(await exitCode, code);
      await printed(message);
    }
  });

  test('--reload follows replaced files and survives a syntax error', async (t) => {
    const cwd = directory(t, { 'app.cjs': `${exportApp}.handle('version', require('./version.cjs'))` });
    const save = (code: string): void => {
      writeFileSync(join(cwd, 'swap'), `module.exports = ${code}`);
      renameSync(join(cwd, 'swap'), join(cwd, 'version.cjs'));
    };
    save('() => 1');
    const { child, printed, exitCode } = command(t, ['app.cjs', '--reload', '-Q', 'reload'], {}, cwd);
    assert.equal(await (await client.enqueue('reload', 'version')).result(), 1);
    await printed(/\(version\), attempt 1 of 20, completed in/);
    save('(');
    await printed(/stopped \d+.*SyntaxError.*waiting for a file to change/s);
    save('() => 2');
    assert.equal(await (await client.enqueue('reload', 'version')).result(), 2);
    child.kill('SIGINT');
    assert.equal(await exitCode, 0);
  });

  test('a sandbox is set up like the worker, and stops with it', async (t) => {
    const { child, run, printed, exitCode } = sandboxed(t, 'setup');
    const { id } = await client.enqueue('setup', 'describe', 1, { headers: { tenant: 'acme' } });
    assert.deepEqual(await client.result(id), {
      started: true,
      title: 'inherited',
      signalHandlers: 1,
      tenant: 'acme',
      id,
      checkpoint: 'saved',
    });
    assert.equal((await client.log(id)).lines.length, 2);
    assert.equal((await client.queues.get('follow-ups')).stats!.enqueuedTotal, 1);
    assert.equal((await client.list({ queue: 'follow-ups', group: 'acme' })).items.length, 1);
    const stuck = String(await run('stuckStep'));
    await until(() => hasEnded(stuck));
    const pid = await run('pid');
    assert.notEqual(pid, child.pid);
    child.kill('SIGTERM');
    assert.equal(await exitCode, 0);
    await printed(new RegExp(`stopped ${pid}\n`));
  });

  test('a sandbox that crashes or cannot load fails one attempt with the cause', async (t) => {
    const broken = join(directory(t), 'broken');
    const { run, printed } = sandboxed(t, 'crash', {}, { BROKEN_FILE: broken });
    await assert.rejects(run('throw'), /RangeError: too far/);
    await printed(/dead: RangeError/);
    await assert.rejects(run('exit'), /SandboxError: the sandbox process exited with code 3/);
    writeFileSync(broken, '');
    await assert.rejects(run('pid'), /the module is broken/);
    rmSync(broken);
    await assert.rejects(run('uncaught'), /SyntaxError/);
    assert.ok(await run('pid'));
  });

  test('hooks recognize a RejectError and a RetryError from a sandbox', async (t) => {
    const { run, printed } = sandboxed(t, 'classes');
    await assert.rejects(run('reject'), /Declined: no funds/);
    assert.equal((await printed(/reject=.*/))[0], 'reject=true retry=false');
    await assert.rejects(run('describe'), /again/);
    await printed(/reject=false retry=true/);
  });

  test('a sandbox loads a module that checks whether it is the main program', async (t) => {
    const guard = "if (require('node:fs').realpathSync(process.argv[1]) === __filename) module.exports.run()";
    const cwd = directory(t, { 'app.cjs': `${exportApp}; ${guard}` });
    const { printed } = command(t, ['app.cjs', '-Q', 'guard'], { SANDBOXED: '1' }, cwd);
    assert.equal((await printed(/connected|cannot start.*/))[0], 'connected');
  });

  test('a sandbox is replaced at maxTasks and at maxMemory', async (t) => {
    const byTasks = sandboxed(t, 'tasks', { maxTasks: 2, maxMemory: '8GiB' });
    const first = await byTasks.run('pid');
    assert.equal(await byTasks.run('pid'), first);
    assert.notEqual(await byTasks.run('pid'), first);
    await until(() => hasEnded(first));
    const byMemory = sandboxed(t, 'memory', { maxMemory: '1MiB' });
    assert.notEqual(await byMemory.run('pid'), await byMemory.run('pid'));
  });

  test('a cancellation ends the sandbox and the programs that it started', async (t) => {
    const { printed } = sandboxed(t, 'cancel', { killGrace: 100 });
    for (const mode of ['listens', 'blocks']) {
      const { id } = await client.enqueue('cancel', 'spawn', mode);
      const [, ...pids] = await printed(new RegExp(`${mode} (\\d+) (\\d+)\n`));
      await client.cancel(id);
      assert.equal((await client.wait(id)).state, 'cancelled');
      await until(() => pids.every(hasEnded));
    }
  });

  test('a blocked sandbox and its programs end when the worker is killed', async (t) => {
    const { child, printed } = sandboxed(t, 'orphan');
    await client.enqueue('orphan', 'spawn', 'blocks');
    const [, ...pids] = await printed(/blocks (\d+) (\d+)\n/);
    child.kill('SIGKILL');
    await until(() => pids.every(hasEnded));
  });

  test('a sandbox that would run something else fails the start', async (t) => {
    const run = (type: string, module?: string) =>
      makeWorker(t, { sandbox: { module } })
        .worker.handle(type, () => 1, { sandboxed: true })
        .run();
    await assert.rejects(run('other'), { field: 'sandbox.module' });
    await assert.rejects(run('other', app), /does not register the handler of 'other'/);
    await assert.rejects(run('block', app), /does not register the same middleware/);
  });

  test('a sandbox inherits loaders, but not the debugger or another program', () => {
    const options = ['--inspect=9229', '--import', 'tsx', '-e', 'main()', '--watch-path', 'src', '--expose-gc'];
    assert.deepEqual(inheritedOptions(options), ['--import', 'tsx', '--expose-gc']);
  });
});
