// The recipes of docs/frameworks.md under real Next.js and NestJS, which are installed into a temporary directory.
import assert from 'node:assert/strict';
import { execFile, spawn } from 'node:child_process';
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { describe, test } from 'node:test';
import { promisify } from 'node:util';
import { build } from 'esbuild';
import { broker, client, makeWorker, until, useBroker } from './worker_setup';
import { after, before } from './file_hooks';

const packages = [
  'next@16.5.3',
  'react@19.3.1',
  'react-dom@19.3.1',
  '@nestjs/common@12.9.0',
  '@nestjs/core@12.9.0',
  'reflect-metadata@0.2.2',
  'rxjs@7.8.2',
];
const cwd = mkdtempSync(join(tmpdir(), 'penstock-recipes-'));
const environment = () => ({ ...process.env, PENSTOCK_ENDPOINT: broker.endpoint, NEXT_TELEMETRY_DISABLED: '1' });
const run = (program: string, ...args: string[]) =>
  promisify(execFile)(program, args, { cwd, env: environment(), timeout: 600_000 });

function write(name: string, text: string): void {
  mkdirSync(dirname(join(cwd, name)), { recursive: true });
  writeFileSync(join(cwd, name), text);
}

function recipe(name: string): string {
  const blocks = readFileSync('docs/frameworks.md', 'utf8').split(/^```.*\n/m);
  return blocks.find((block) => block.startsWith(`// ${name}\n`)) ?? assert.fail(`no recipe has ${name}`);
}

describe('recipes', () => {
  useBroker();
  before(async () => {
    write('package.json', '{"private": true}');
    await run('npm', 'install', '--prefer-offline', '--no-audit', '--no-fund', '--ignore-scripts', ...packages);
    write('node_modules/penstock-queue/package.json', '{"name": "penstock-queue", "exports": "./index.mjs"}');
    const outfile = join(cwd, 'node_modules/penstock-queue/index.mjs');
    await build({ entryPoints: ['src/index.ts'], outfile, bundle: true, platform: 'node', format: 'esm' });
  });
  after(() => rmSync(cwd, { recursive: true }));

  test('a Next.js route enqueues a workflow with the client of another bundle', async (t) => {
    for (const name of ['lib/penstock.js', 'app/signup/route.js']) write(name, recipe(name));
    write(
      'instrumentation.js',
      "export async function register() { if (process.env.NEXT_RUNTIME === 'nodejs') await import('./lib/penstock'); }",
    );
    const next = 'node_modules/next/dist/bin/next';
    await run(process.execPath, next, 'build');
    const server = spawn(process.execPath, [next, 'start', '--hostname', '127.0.0.1', '--port', '0'], {
      cwd,
      env: environment(),
      stdio: ['ignore', 'pipe', 'inherit'],
    });
    t.after(() => server.kill('SIGKILL'));
    let output = '';
    server.stdout.on('data', (text) => (output += String(text)));
    const [url] = await until(() => /http:\/\/127\.0\.0\.1:\d+/.exec(output));
    const response = await fetch(`${url}/signup`, { method: 'POST', body: '{"email": "ada@example.org"}' });
    assert.equal(response.status, 202);
    makeWorker(t, { queues: ['mail'] })
      .worker.handle('mail.welcome', (payload) => payload)
      .start();
    const { task } = (await response.json()) as { task: string };
    assert.deepEqual(await client.result(task), { to: 'ada@example.org' });
  });

  test('a NestJS application runs its task and shuts down', async () => {
    const contents = `${recipe('mail.module.ts')}
      import { NestFactory } from '@nestjs/core';
      const app = await NestFactory.createApplicationContext(MailModule, { logger: ['error'] });
      console.log(await (await app.get(MailService).signUp('ada')).result());
      await app.close();`;
    const tsconfigRaw = { compilerOptions: { experimentalDecorators: true } };
    await build({ stdin: { contents, loader: 'ts' }, outfile: join(cwd, 'nest.mjs'), tsconfigRaw });
    assert.equal((await run(process.execPath, 'nest.mjs')).stdout, 'sent to ada\n');
  });
});
