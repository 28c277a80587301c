// run.mjs [--filter=NAME] [OPTIONS OF NODE] FILE...: runs TypeScript files of test/; those named *.test.ts as tests.
import { spawnSync } from 'node:child_process';
import { basename, join } from 'node:path';
import { build } from 'esbuild';
import { runTests } from '../../../client/typescript/scripts/run_tests.mjs';

const outdir = join(import.meta.dirname, '../build');
const filterOption = process.argv.find((word) => word.startsWith('--filter='));
const given = process.argv.slice(2).filter((word) => word !== filterOption);
const files = given.filter((word) => word.endsWith('.ts'));
const options = given.filter((word) => !word.endsWith('.ts'));

await build({
  entryPoints: files,
  entryNames: '[name]',
  outdir,
  bundle: true,
  packages: 'external',
  platform: 'node',
  format: 'esm',
  sourcemap: 'inline',
});
const built = files.map((file) => join(outdir, basename(file).replace(/\.ts$/, '.js')));
if (files.every((file) => file.endsWith('.test.ts'))) {
  process.exitCode = runTests('dashboard', built, filterOption?.slice('--filter='.length) ?? '', options);
} else {
  const { status } = spawnSync(process.execPath, ['--enable-source-maps', ...options, ...built], { stdio: 'inherit' });
  process.exitCode = status ?? 1;
}
