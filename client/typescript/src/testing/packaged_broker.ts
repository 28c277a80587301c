import { existsSync } from 'node:fs';
import { dirname, join, resolve } from 'node:path';

/**
 * Finds the broker of the package `penstock-queue-bin`, above the working directory or the main script. It avoids
 * `require.resolve`, which bundlers rewrite and ES modules lack.
 */
export function packagedBroker(): string | undefined {
  return findAbove(process.cwd()) ?? findAbove(resolve(process.argv[1] ?? '.'));
}

function findAbove(directory: string): string | undefined {
  const program = join(directory, 'node_modules/penstock-queue-bin/bin/penstock-broker');
  if (existsSync(program)) return program;
  return dirname(directory) === directory ? undefined : findAbove(dirname(directory));
}
