// Makes build/penstock-queue-VERSION.tgz, which `npm install` takes.
import { execFileSync } from 'node:child_process';
import { cpSync, mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { buildLibrary, readVersion } from './build.mjs';

const root = join(import.meta.dirname, '..');
const folder = join(root, 'build/package');

await buildLibrary();
rmSync(folder, { recursive: true, force: true });
mkdirSync(folder, { recursive: true });
const manifest = { ...JSON.parse(readFileSync(join(root, 'package.json'), 'utf8')), version: readVersion() };
// The dependencies are the build tools, so that `npm ci --omit=dev` is enough to build. The package needs none of them.
for (const field of ['private', 'scripts', 'dependencies', 'devDependencies']) delete manifest[field];
const text = JSON.stringify(manifest, null, 2);
writeFileSync(join(folder, 'package.json'), `${text}\n`);
cpSync(join(root, 'dist'), join(folder, 'dist'), { recursive: true });
cpSync(join(root, 'README.md'), join(folder, 'README.md'));
cpSync(join(root, '../../LICENSE'), join(folder, 'LICENSE'));
execFileSync('npm', ['pack', '--silent', '--pack-destination', join(root, 'build')], { cwd: folder, stdio: 'inherit' });
