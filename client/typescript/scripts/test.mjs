// Runs the tests: node scripts/test.mjs [--full] [--build-only] [FILTER]. Penstock's programs are in PENSTOCK_BIN or build/dev/bin.
import { existsSync, readdirSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import { build } from 'esbuild';
import { bundleSession, generate } from './generate.mjs';
import { runTests } from './run_tests.mjs';

const root = join(import.meta.dirname, '..');
const out = join(root, 'build/test');
const bin = process.env.PENSTOCK_BIN ?? join(root, '../../build/dev/bin');
const broker = join(bin, 'penstock-broker');
if (!existsSync(broker)) {
  console.error(`${broker} is missing: build Penstock, or set PENSTOCK_BIN`);
  process.exit(2);
}

const { values, positionals } = parseArgs({
  options: { full: { type: 'boolean' }, 'build-only': { type: 'boolean' } },
  allowPositionals: true,
});
const fullTierOnly = [
  'frameworks_test.ts',
  'output_slow_test.ts',
  'package_test.ts',
  'recipes_test.ts',
  'workflow_features_test.ts',
];
const tests = readdirSync(join(root, 'test')).filter(
  (file) => file.endsWith('_test.ts') && (values.full || !fullTierOnly.includes(file)),
);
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
  target: 'node26',
  format: 'cjs',
  sourcemap: true,
  logLevel: 'warning',
});
const files = tests.map((file) => join(out, file.replace(/ts$/, 'js')));
Object.assign(process.env, { PENSTOCK_BROKER_PROGRAM: broker, PENSTOCK_TOKEN: '', PENSTOCK_TOKEN_FILE: '' });
for (const name of Object.keys(process.env)) if (name.startsWith('PENSTOCK_TLS')) delete process.env[name];
if (!values['build-only']) process.exitCode = runTests('typescript', files, positionals.join(' '));
