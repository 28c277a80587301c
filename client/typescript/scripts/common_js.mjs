// Builds the library as CommonJS files, so that a program compiles only the parts that it uses.
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { basename, join, relative } from 'node:path';
import { build, transform } from 'esbuild';

const sources = join(import.meta.dirname, '../src');

/** Each of these modules, with all that only it needs, is loaded when other code first reads one of its exports. */
const deferred = [
  'files/destination',
  'files/download',
  'files/input_uploads',
  'generic/method',
  'outbox/drivers',
  'outbox/row',
  'sandbox/serve',
  'spool/spool',
  'worker/lifecycle',
];

const nameOf = (module) => module.replace('/', '_');

/** Redirects imports of the deferred modules to deferred.js. */
const deferring = {
  name: 'deferring',
  setup(bundler) {
    bundler.onResolve({ filter: /^\./ }, ({ path, resolveDir }) =>
      deferred.includes(relative(sources, join(resolveDir, path))) ? { path: './deferred.js', external: true } : null,
    );
    // esbuild makes a chunk for each set of entries that share code. This keeps all of index.ts in one, which loads faster.
    bundler.onLoad({ filter: /\.ts$/ }, ({ path }) => {
      const module = relative(sources, path).replace(/\.ts$/, '');
      if (!deferred.includes(module) && module !== 'testing') return null;
      const index = JSON.stringify(join(sources, 'index.ts'));
      return { contents: `${readFileSync(path, 'utf8')}import ${index};`, loader: 'ts' };
    });
  },
};

/** The `require` calls name their files literally, for tools that trace them. */
function loaderText(exported) {
  const files = deferred.map(nameOf);
  const names = files.flatMap((file) => exported.get(file));
  if (new Set(names).size < names.length) throw new Error(`deferred modules share an export: ${names.join(', ')}`);
  const getters = files.flatMap((file) =>
    exported.get(file).map((name) => `  get ${name}() { return (${file} ??= require('./${file}.js')).${name}; },\n`),
  );
  return `let ${files.join(', ')};\nmodule.exports = {\n${getters.join('')}};\n`;
}

/** esbuild splits only ES modules, which Jest cannot require. */
async function toCommonJs(text, { platform, target }) {
  // esbuild exports through getters, which would slow every call between two files.
  const footer = 'module.exports = { ...module.exports };';
  return (await transform(text, { platform, target, format: 'cjs', banner: "'use strict';", footer })).code;
}

/**
 * @param {string[]} entries Modules of src/. Each gets a file of its name.
 * @param {string} outdir
 * @param {import('esbuild').BuildOptions} options
 * @returns {Promise<Map<string, string[]>>} The exports of each entry.
 */
export async function buildCommonJs(entries, outdir, options) {
  const { outputFiles, metafile } = await build({
    ...options,
    entryPoints: [...entries, ...deferred].map((module) => ({
      in: join(sources, `${module}.ts`),
      out: nameOf(module),
    })),
    outdir,
    format: 'esm',
    splitting: true,
    plugins: [deferring],
    metafile: true,
    write: false,
  });
  mkdirSync(outdir, { recursive: true });
  for (const { path, text } of outputFiles) writeFileSync(path, await toCommonJs(text, options));
  const exported = new Map(
    Object.entries(metafile.outputs).map(([path, file]) => [basename(path, '.js'), file.exports]),
  );
  writeFileSync(join(outdir, 'deferred.js'), loaderText(exported));
  return exported;
}
