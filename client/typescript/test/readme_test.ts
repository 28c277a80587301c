// Every example of README.md, docs/ and the shared guides is checked by TypeScript, runs, and prints what it says.
import assert from 'node:assert/strict';
import { execFile, spawn } from 'node:child_process';
import { mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { promisify } from 'node:util';
import { build } from 'esbuild';
import { TestBroker } from '../src/testing';
import { after, before } from './file_hooks';

const root = process.cwd();
const folder = join(root, 'build/readme');
const library = {
  'penstock-queue': join(root, 'src/index.ts'),
  'penstock-queue/testing': join(root, 'src/testing.ts'),
};

/** What a part of a program stands in. */
const whole = (code: string): string =>
  /^import /m.test(code)
    ? code
    : `import { Client, Worker } from 'penstock-queue';
const client = new Client();
const worker = new Worker({ queues: ['mail'] });
${code}
worker.handle('nothing', () => undefined).start();
await worker.stop();
await client.close();
`;

const pages = [
  'README.md',
  ...['cache', 'spool', 'outbox', 'migrate'].map((guide) => `../../docs/guides/${guide}.md`),
  ...readdirSync(join(root, 'docs')).map((page) => `docs/${page}`),
];
const examples = pages.flatMap((page) => {
  const text = readFileSync(join(root, page), 'utf8');
  return [...text.matchAll(/^```(js|ts)\n([^]*?)^```/gm)].map(({ 1: language, 2: code, index }) => ({
    name: `${page}:${text.slice(0, index).split('\n').length}`,
    code: whole(code!),
    typed: language === 'ts',
  }));
});
const fileOf = (name: string): string => join(folder, `${name.toLowerCase().replace(/\W+/g, '_')}.mts`);

let broker: TestBroker;

before(async () => {
  broker = await TestBroker.start();
  rmSync(folder, { recursive: true, force: true });
  mkdirSync(folder, { recursive: true });
  for (const { name, code } of examples) writeFileSync(fileOf(name), code);
});
after(() => broker.close());

test('TypeScript accepts them', async () => {
  const paths = Object.fromEntries(Object.entries(library).map(([name, file]) => [name, [file]]));
  const options = { extends: '../../tsconfig.json', compilerOptions: { paths, noUnusedLocals: false } };
  const files = examples.filter(({ typed }) => typed).map(({ name }) => fileOf(name));
  writeFileSync(join(folder, 'tsconfig.json'), JSON.stringify({ ...options, include: [], files }));
  const { stdout } = await promisify(execFile)(process.execPath, [
    join(root, 'node_modules/typescript-7/bin/tsc'),
    '-p',
    folder,
  ]).catch((error: unknown) => error as { stdout: string });
  assert.equal(stdout, '');
});

for (const { name, code } of examples) {
  test(`the example of "${name}" runs`, async () => {
    const program = fileOf(name).replace(/mts$/, 'mjs');
    await build({
      entryPoints: [fileOf(name)],
      outfile: program,
      bundle: true,
      platform: 'node',
      format: 'esm',
      packages: 'external',
      alias: library,
    });
    const child = spawn(process.execPath, ['--require', join(__dirname, 'programs/tell_ready.js'), program], {
      stdio: ['ignore', 'pipe', 'pipe'],
      env: { ...process.env, PENSTOCK_ENDPOINT: broker.endpoint, PORT: '0' },
    });
    let printed = '';
    let complaints = '';
    child.stdout.on('data', (text) => (printed += String(text)));
    child.stderr.on('data', (text) => {
      complaints += String(text);
      if (complaints.includes('ready for SIGTERM')) child.kill('SIGTERM');
    });
    const [exitCode, signal] = await new Promise<unknown[]>((resolve) => child.on('close', (...end) => resolve(end)));
    assert.deepEqual([exitCode, signal], [0, null], complaints);
    assert.doesNotMatch(complaints + printed, /\[warning /);
    for (const [, expected] of code.matchAll(/^console\.log\(.*\/\/ (.*)$/gm))
      assert.ok(printed.includes(expected!), printed);
  });
}
