// Builds dist/: CommonJS files, which `import` gets through small modules, so that a process has one copy of the library
// however it is loaded; and the same as one module, for bundlers, which take that in all cases.
import { execFileSync } from 'node:child_process';
import { chmodSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { build } from 'esbuild';
import { buildCommonJs } from './common_js.mjs';
import { bundleSession, generate } from './generate.mjs';

const root = join(import.meta.dirname, '..');
const dist = join(root, 'dist');
const entries = ['index', 'testing'];
const bundled = { bundle: true, platform: 'node', target: 'node26', logLevel: 'warning' };

/** Penstock's version, which the whole project has from one place. */
export function readVersion() {
  const text = readFileSync(join(root, '../../CMakeLists.txt'), 'utf8');
  const version = /project\(Penstock VERSION ([\d.]+)/.exec(text)?.[1];
  if (version === undefined) throw new Error('CMakeLists.txt names no version of Penstock');
  return version;
}

/** Deletes the declarations that no entry refers to: those of what is generated, for instance. */
function pruneDeclarations() {
  const needed = new Set(entries.map((entry) => join(dist, `${entry}.d.ts`)));
  for (const file of needed) {
    for (const [, path] of readFileSync(file, 'utf8').matchAll(/(?:from|import\()\s*'(\.[^']*)'/g)) {
      needed.add(join(dirname(file), `${path}.d.ts`));
    }
  }
  for (const file of readdirSync(dist, { recursive: true, withFileTypes: true })) {
    const path = join(file.parentPath, file.name);
    if (file.isFile() && !needed.has(path)) rmSync(path);
  }
  const generated = [...needed].filter((file) => file.includes('/gen/'));
  if (generated.length > 0) throw new Error(`the public types refer to ${generated.join(', ')}`);
}

export async function buildLibrary() {
  generate();
  await bundleSession();
  rmSync(dist, { recursive: true, force: true });
  const tsc = join(root, 'node_modules/typescript-7/bin/tsc');
  execFileSync(process.execPath, [tsc, '-p', join(root, 'tsconfig.build.json')], { stdio: 'inherit' });
  pruneDeclarations();
  const define = { PENSTOCK_VERSION: JSON.stringify(readVersion()) };
  const exported = await buildCommonJs(entries, dist, { ...bundled, define });
  await build({
    entryPoints: [join(root, 'src/library.ts')],
    outfile: join(dist, 'library.mjs'),
    ...bundled,
    format: 'esm',
    define,
  });
  await build({
    entryPoints: [join(root, 'src/command/bin.ts')],
    outdir: dist,
    ...bundled,
    define,
    banner: { js: '#!/usr/bin/env node' },
  });
  chmodSync(join(dist, 'bin.js'), 0o755);
  for (const entry of entries) {
    const own = exported.get(entry).join(', ');
    writeFileSync(join(dist, `${entry}.mjs`), `export { ${own} } from './${entry}.js';\n`);
    writeFileSync(join(dist, `${entry}.bundler.mjs`), `export { ${own} } from './library.mjs';\n`);
    writeFileSync(join(dist, `${entry}.d.mts`), `export * from './${entry}.js';\n`);
  }
}

if (import.meta.main) await buildLibrary();
