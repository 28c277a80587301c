// The package as its users get it: installed into an empty folder.
import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { promisify } from 'node:util';
import { build } from 'esbuild';
import { TestBroker } from '../src/testing';
import { after, before } from './file_hooks';

const run = promisify(execFile);
const root = process.cwd();
const folder = mkdtempSync(join(tmpdir(), 'penstock-package-'));
let broker: TestBroker;

before(async () => {
  broker = await TestBroker.start();
  await run(process.execPath, [join(root, 'scripts/package.mjs')]);
  const packages = readdirSync(join(root, 'build')).filter((file) => file.endsWith('.tgz'));
  assert.equal(packages.length, 1);
  writeFileSync(join(folder, 'package.json'), '{"private": true}');
  await run('npm', ['install', '--offline', '--no-audit', '--no-fund', join(root, 'build', packages[0]!)], {
    cwd: folder,
  });
});
after(async () => {
  await broker.close();
  rmSync(folder, { recursive: true, force: true });
});

async function print(name: string, code: string): Promise<string> {
  writeFileSync(join(folder, name), code);
  const env = { ...process.env, PENSTOCK_ENDPOINT: broker.endpoint };
  return (await run(process.execPath, [name], { cwd: folder, env })).stdout.trim();
}

test('it brings no other package', () => {
  const installed = readdirSync(join(folder, 'node_modules')).filter((name) => !name.startsWith('.'));
  assert.deepEqual(installed, ['penstock-queue']);
});

test('it installs the worker command', async () => {
  const { stdout } = await run(join(folder, 'node_modules/.bin/penstock-node'), ['--help']);
  assert.match(stdout, /^Usage: penstock-node/);
});

test('the first example of the README runs', async () => {
  const example = /^```js\n([^]*?)^```/m.exec(readFileSync(join(root, 'README.md'), 'utf8'))![1]!;
  assert.equal(await print('first.mjs', example), "{ sent: 'ada@example.org' }");
});

test('import and require give the same classes', async () => {
  const code = `const assert = require('node:assert');
    const library = require('penstock-queue');
    const { TestBroker } = require('penstock-queue/testing');
    import('penstock-queue').then(async (imported) => {
      assert.equal(imported.Client, library.Client);
      assert.equal((await import('penstock-queue/testing')).TestBroker, TestBroker);
      const error = await TestBroker.start({ program: './none' }).catch((error) => error);
      assert.ok(error instanceof imported.PenstockError);
      console.log(Object.keys(library).join(' '));
    });`;
  assert.match(await print('both.cjs', code), /\bClient EnqueuedTask .* Worker .*defineTask/);
});

test('a program loads the parts that it uses when it first uses them', async () => {
  const code = `const { readFileSync } = require('node:fs');
    const { Client, Worker } = require('penstock-queue');
    const parts = { worker: 'var Runner =', schema: 'var schema =', spool: 'var Drainer =', testing: 'var TestQueue =' };
    function report() {
      const files = Object.keys(require.cache).filter((file) => file !== __filename);
      const text = files.map((file) => readFileSync(file, 'utf8')).join('');
      console.log('loaded:', ...Object.keys(parts).filter((part) => text.includes(parts[part])));
    }
    (async () => {
      await using client = new Client();
      const task = await client.enqueue('parts', 'double', 21);
      report();
      await using worker = new Worker({ queues: ['parts'] }).handle('double', (n) => 2 * n);
      worker.start();
      console.log(await task.result());
      report();
      await client.call('AdminService.GetStatus');
      await new Client({ spoolDir: 'spool' }).close();
      require('penstock-queue/testing');
      report();
    })();`;
  const lines = (await print('parts.cjs', code)).split('\n');
  assert.deepEqual(lines, ['loaded:', '42', 'loaded: worker', 'loaded: worker schema spool testing']);
});

test('a program runs when it is bundled, in either format', async () => {
  const example = /^```js\n([^]*?)^```/m.exec(readFileSync(join(root, 'README.md'), 'utf8'))![1]!;
  // CommonJS has no await outside of functions.
  const [imports, ...rest] = example.split('\n');
  writeFileSync(join(folder, 'app.js'), `${imports}\nasync function main() {${rest.join('\n')}}\nvoid main();`);
  for (const format of ['esm', 'cjs'] as const) {
    const { outputFiles, warnings } = await build({
      entryPoints: [join(folder, 'app.js')],
      bundle: true,
      platform: 'node',
      format,
      write: false,
    });
    assert.deepEqual(warnings, []);
    assert.equal(
      await print(format === 'esm' ? 'app.mjs' : 'app.cjs', outputFiles[0]!.text),
      "{ sent: 'ada@example.org' }",
    );
  }
});

test('TypeScript finds the types of both', async () => {
  const code = `import { Client, type Task } from 'penstock-queue';
    import { TestBroker } from 'penstock-queue/testing';
    const task: Promise<Task> = new Client().get('a');
    // @ts-expect-error -- a number is no id
    void new Client().get(5);
    export const all = [task, TestBroker.start()];`;
  for (const name of ['types.mts', 'types.cts']) writeFileSync(join(folder, name), code);
  const tsc = join(root, 'node_modules/typescript-7/bin/tsc');
  const options = [
    '--noEmit',
    '--strict',
    '--target',
    'es2022',
    '--module',
    'node16',
    '--typeRoots',
    join(root, 'node_modules/@types'),
    '--types',
    'node',
  ];
  const { stdout } = await run(process.execPath, [tsc, ...options, 'types.mts', 'types.cts'], { cwd: folder }).catch(
    (error: unknown) => error as { stdout: string },
  );
  assert.equal(stdout, '');
});
