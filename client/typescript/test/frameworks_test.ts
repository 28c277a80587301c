// The library under real Jest and webpack.
import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { test } from 'node:test';
import { promisify } from 'node:util';
import { build } from 'esbuild';
import webpack from 'webpack';
import { after, before } from './file_hooks';

const directory = mkdtempSync(join(tmpdir(), 'penstock-frameworks-'));
const node = (...args: string[]) => promisify(execFile)(process.execPath, args, { cwd: directory, timeout: 180_000 });

/** Needs timers for the call that expires and for the reconnect. */
const scenario = `async function scenario() {
  const broker = await TestBroker.start();
  const client = new Client({ endpoint: broker.endpoint });
  await broker.stop();
  const { code } = await client.enqueue('q', 'size', '', { timeout: 100 }).catch((error) => error);
  await broker.restart();
  const worker = new Worker({ endpoint: broker.endpoint, queues: ['q'] });
  worker.handle('size', (bytes) => ({ size: bytes.length, at: new Date(0) }));
  worker.handleBatch('count', (tasks) => tasks.map(() => tasks.length)).start();
  const task = await client.enqueue('q', 'size', new TextEncoder().encode('abc'), { runTime: new Date(1000) });
  const result = [code, (await task.result()).size, await (await client.enqueue('q', 'count')).result()];
  await worker.stop();
  await client.close();
  await broker.close();
  return result.join();
}`;
const expected = 'DEADLINE_EXCEEDED,3,1';

before(async () => {
  const options = { bundle: true, platform: 'node', target: 'node26' } as const;
  await build({ ...options, entryPoints: ['src/library.ts'], outfile: join(directory, 'library.mjs'), format: 'esm' });
  const script = `import { buildCommonJs } from ${JSON.stringify(resolve('scripts/common_js.mjs'))};
    await buildCommonJs(['index', 'testing'], '.', ${JSON.stringify(options)});`;
  await node('--input-type=module', '--eval', script);
});
after(() => rmSync(directory, { recursive: true }));

test("calls and workers run under Jest's fake timers, installed before or after the import", async () => {
  const steps = [
    "const { Client, Worker } = require('./index.js'), { TestBroker } = require('./testing.js');",
    'jest.useFakeTimers();',
  ];
  const body = `${scenario}\ntest('runs', async () => expect(await scenario()).toBe('${expected}'), 60_000);`;
  writeFileSync(join(directory, 'after.test.js'), steps.join('\n') + body);
  writeFileSync(join(directory, 'before.test.js'), steps.toReversed().join('\n') + body);
  const config = { rootDir: directory, transform: {}, cacheDirectory: join(directory, 'cache'), watchman: false };
  const { stdout } = await node(
    resolve('node_modules/jest/bin/jest.js'),
    '--runInBand',
    '--json',
    '--config',
    JSON.stringify(config),
  );
  assert.equal(JSON.parse(stdout).numPassedTests, 2);
});

test('webpack bundles a program without warnings', async () => {
  const entry = join(directory, 'app.mjs');
  writeFileSync(
    entry,
    `import { Client, TestBroker, Worker } from './library.mjs';\n${scenario}\nscenario().then(console.log);`,
  );
  const compiler = webpack({ entry, mode: 'production', target: 'node26', output: { path: directory } });
  const { errors, warnings } = (await promisify(compiler.run.bind(compiler))())!.compilation;
  assert.deepEqual(
    [...errors, ...warnings].map(({ message }) => message),
    [],
  );
  assert.equal((await node('main.js')).stdout.trim(), expected);
});
