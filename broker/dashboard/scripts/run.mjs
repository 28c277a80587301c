// run.mjs [OPTIONS OF NODE] FILE...: runs files of test/, which are TypeScript. Those named *.test.ts run as tests.
import { spawnSync } from 'node:child_process';
import { basename, dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { build } from 'esbuild';

const outdir = join(dirname(fileURLToPath(import.meta.url)), '../build');
const given = process.argv.slice(2);
const files = given.filter((word) => word.endsWith('.ts'));
const options = given.filter((word) => !word.endsWith('.ts'));
if (files.every((file) => file.endsWith('.test.ts'))) {
  options.push('--test', '--test-concurrency=2', '--test-reporter=spec');
}

await build({
  entryPoints: files,
  outdir,
  bundle: true,
  packages: 'external',
  platform: 'node',
  format: 'esm',
  sourcemap: 'inline',
});
const built = files.map((file) => join(outdir, basename(file).replace(/\.ts$/, '.js')));
const { status } = spawnSync(process.execPath, ['--enable-source-maps', ...options, ...built], { stdio: 'inherit' });
process.exit(status ?? 1);
