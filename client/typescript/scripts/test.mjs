// Runs the tests: node scripts/test.mjs [NAME...]. Penstock's programs are in PENSTOCK_BIN, or in build/dev/bin.
import { spawnSync } from 'node:child_process';
import { existsSync, readdirSync, rmSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { build } from 'esbuild';
import { bundleSession, generate } from './generate.mjs';

const root = join(dirname(fileURLToPath(import.meta.url)), '..');
const out = join(root, 'build/test');
const bin = process.env.PENSTOCK_BIN ?? join(root, '../../build/dev/bin');
const broker = join(bin, 'penstock-broker');
if (!existsSync(broker)) {
  console.error(`there is no ${broker}: build Penstock, or say in PENSTOCK_BIN where its programs are`);
  process.exit(2);
}

const names = process.argv.slice(2);
const tests = readdirSync(join(root, 'test')).filter(
  (file) => file.endsWith('_test.ts') && (names.length === 0 || names.some((name) => file.includes(name))),
);
if (tests.length === 0) {
  console.error(`no test is called ${names.join(' or ')}`);
  process.exit(2);
}
const programs = readdirSync(join(root, 'test/programs')).map((file) => `programs/${file}`);

generate();
await bundleSession();
rmSync(out, { recursive: true, force: true });
await build({
  entryPoints: [...tests, ...programs, 'conformance/driver.ts'].map((file) => join(root, 'test', file)),
  outbase: join(root, 'test'),
  outdir: out,
  bundle: true,
  packages: 'external',
  platform: 'node',
  target: 'node20',
  format: 'cjs',
  sourcemap: true,
  logLevel: 'warning',
});
const files = tests.map((file) => join(out, file.replace(/ts$/, 'js')));
const { status } = spawnSync(process.execPath, ['--enable-source-maps', '--test', '--test-concurrency=2', ...files], {
  stdio: 'inherit',
  env: { ...process.env, PENSTOCK_BROKER_PROGRAM: broker, PENSTOCK_TOKEN: '', PENSTOCK_TOKEN_FILE: '' },
});
process.exit(status ?? 1);
