// Bundled copies of the library, beside another copy or a bundled OpenTelemetry.
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { mkdtempSync, rmSync } from 'node:fs';
import { createRequire } from 'node:module';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { buildSync } from 'esbuild';
import * as own from '../src/library';
import { broker, client, makeWorker, noBackoff, useBroker } from './worker_setup';

const outfile = join(__dirname, 'second_copy.js');
buildSync({ entryPoints: ['src/library.ts'], outfile, bundle: true, minify: true, platform: 'node' });
const other = createRequire(__filename)(outfile) as typeof own;

useBroker();

test('every exported class recognizes the instances of another copy', () => {
  const classes = Object.entries(own).filter(([name]) => /^[A-Z]/.test(name));
  assert.ok(classes.length > 10);
  for (const [name, type] of classes) {
    const instance: unknown = Object.create(Reflect.get(other, name).prototype);
    assert.ok(instance instanceof type, `${name} needs brand(); see identity.ts`);
  }
});

test('subclasses stay distinct from their base', () => {
  class Declined extends other.RejectError {}
  assert.ok(new Declined() instanceof Declined && new Declined() instanceof own.RejectError);
  for (const type of [Declined, own.ChildFailed, own.RetryError]) assert.ok(!(new other.RejectError() instanceof type));
});

test('a RejectError of another copy prevents retries', async (t) => {
  const { worker, queue } = makeWorker(t);
  worker.handle('charge', () => Promise.reject(new other.RejectError('card stolen'))).start();
  const { id } = await client.enqueue(queue, 'charge', {}, { maxAttempts: 4, ...noBackoff });
  const task = await client.wait(id);
  assert.deepEqual([task.attempt, task.error?.type], [1, 'RejectError']);
});

test('workflows, definitions, raw values and the current task work across copies', async (t) => {
  const { worker, queue } = makeWorker(t);
  const child = other.defineTask<{ n: number }>(queue, 'child');
  const parent = own.defineTask<{ n: number }>(queue, 'parent');
  worker.handle(child, () => new other.Raw(JSON.stringify(other.currentTask()?.type), 'application/json'));
  worker.handle(parent, (_, task) => task.step.call('call', child.with({ n: 1 }))).start();
  const workflow = new other.Workflow('graph', { queue });
  const output = workflow.add('only', parent, { n: 1 });
  assert.equal(await (await client.enqueueWorkflow(workflow, { output })).result(), 'child');
});

for (const format of ['cjs', 'esm'] as const) {
  test(`a ${format} bundle with OpenTelemetry records spans without node_modules`, (t) => {
    const directory = mkdtempSync(join(tmpdir(), 'penstock-bundle-'));
    t.after(() => rmSync(directory, { recursive: true }));
    const contents = `
      import { propagation, trace } from '@opentelemetry/api';
      import { W3CTraceContextPropagator } from '@opentelemetry/core';
      import { TracerProvider } from '@opentelemetry/sdk-trace';
      import { Client } from './src/index';
      propagation.setGlobalPropagator(new W3CTraceContextPropagator());
      const printer = { onStart() {}, onEnd: (span) => console.log(span.name) };
      trace.setGlobalTracerProvider(new TracerProvider({ spanProcessors: [printer] }));
      new Client({ endpoint: '${broker.endpoint}' }).enqueue('bundled', 't');`;
    const outfile = join(directory, format === 'esm' ? 'app.mjs' : 'app.cjs');
    const stdin = { contents, resolveDir: process.cwd() };
    buildSync({ stdin, outfile, format, bundle: true, platform: 'node', mainFields: ['module', 'main'] });
    assert.equal(String(execFileSync(process.execPath, [outfile])), 'enqueue bundled\n');
  });
}
