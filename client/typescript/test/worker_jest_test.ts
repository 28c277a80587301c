import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { join } from 'node:path';
import { test } from 'node:test';
import { promisify } from 'node:util';

test('workers and test helpers work under jest', async () => {
  const config = {
    rootDir: join(__dirname, 'programs'),
    cacheDirectory: join(__dirname, 'jest_cache'),
    testRegex: 'worker_under_jest\\.js$',
    transform: {},
    watchman: false,
    testTimeout: 120_000,
    fakeTimers: { enableGlobally: true },
  };
  const jest = join(process.cwd(), 'node_modules/jest/bin/jest.js');
  const { stderr } = await promisify(execFile)(process.execPath, [jest, '-i', '--config', JSON.stringify(config)]);
  assert.match(stderr, /2 passed/);
});
