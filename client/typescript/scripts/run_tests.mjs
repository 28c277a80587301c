// Runs compiled node:test files and prints a SKIPPED line for each skipped test. The dashboard uses it too.
import { spawnSync } from 'node:child_process';
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, parse } from 'node:path';

const noTestsSelected = 5;
const reporter = import.meta.resolve('./result_reporter.mjs');

/**
 * @param {string[]} files
 * @param {string[]} options Options of node; the last one names the reporter for standard output.
 * @returns {{ passed: boolean, tests: { file: string, name: string, skipReason?: string }[] }}
 */
function run(files, options) {
  if (files.length === 0) return { passed: true, tests: [] };
  const directory = mkdtempSync(join(tmpdir(), 'penstock-tests-'));
  const results = join(directory, 'results');
  try {
    const command = ['--enable-source-maps', '--test', '--test-concurrency=2', ...options];
    command.push('--test-reporter-destination=stdout');
    command.push(`--test-reporter=${reporter}`, `--test-reporter-destination=${results}`);
    const { status } = spawnSync(process.execPath, [...command, ...files], { stdio: 'inherit' });
    const lines = readFileSync(results, 'utf8').split('\n').filter(Boolean);
    return { passed: status === 0, tests: lines.map((line) => JSON.parse(line)) };
  } finally {
    rmSync(directory, { recursive: true });
  }
}

/**
 * @param {string} area The prefix of skip ids.
 * @param {string[]} files
 * @param {string} filter Selects tests whose name or file name contains it, ignoring case.
 * @param {string[]} options Further options of node.
 * @returns {number} The exit status: 0, 1 if a test failed, or 5 if none was selected.
 */
export function runTests(area, files, filter, options = []) {
  const pattern = new RegExp(RegExp.escape(filter), 'i');
  const matching = files.filter((file) => pattern.test(parse(file).name));
  const others = files.filter((file) => !matching.includes(file));
  const runs = [
    run(matching, [...options, '--test-reporter=spec']),
    run(others, [...options, `--test-name-pattern=${pattern}`, '--test-reporter=dot']),
  ];
  const tests = runs.flatMap(({ tests }) => tests);
  for (const { file, name, skipReason } of tests) {
    if (skipReason === undefined) continue;
    const id = `${area}/${parse(file).name}/${name}`.replace(/[\s:]+/g, '_');
    console.log(`SKIPPED: ${id}: ${skipReason.replace(/\s+/g, ' ')}`);
  }
  if (filter !== '') console.log(`tests that match '${filter}': ${tests.length}`);
  if (runs.some(({ passed }) => !passed)) return 1;
  return tests.length === 0 ? noTestsSelected : 0;
}
