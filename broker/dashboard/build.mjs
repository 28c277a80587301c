// build.mjs OUT: writes the page's files into the folder OUT. Needs no `devDependencies`.
import { copyFileSync, mkdirSync, readFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { build } from 'esbuild';

if (process.argv.length !== 3) {
  console.error('usage: node build.mjs OUT');
  process.exit(2);
}
const here = import.meta.dirname;
const out = resolve(process.argv[2]);
const licence = readFileSync(join(here, 'node_modules/preact/LICENSE'), 'utf8').trim();

mkdirSync(out, { recursive: true });
await build({
  absWorkingDir: here,
  entryPoints: [
    { in: 'src/main.tsx', out: 'app' },
    { in: 'src/style/app.css', out: 'app' },
  ],
  outdir: out,
  bundle: true,
  minify: true,
  format: 'esm',
  target: ['es2022', 'chrome123', 'firefox120', 'safari17.5'],
  banner: { js: `/*! This file includes Preact.\n\n${licence}\n*/` },
  logLevel: 'warning',
});
for (const file of ['index.html', 'icon.svg']) copyFileSync(join(here, 'src', file), join(out, file));
