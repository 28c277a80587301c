// Compares the four views of the broker's findings: the CLI's text and JSON, the metric and the overview.
import assert from 'node:assert/strict';
import { isDeepStrictEqual } from 'node:util';
import type { Finding } from '../../src/gen/api';
import { until, type Broker } from './broker';
import type { Tab } from './browser';

/** "SEVERITY CODE KIND SUBJECT", and a pattern for the cause. */
export type Expected = Record<string, RegExp>;

const keyOf = (...words: (string | undefined)[]): string => words.filter(Boolean).join(' ');
const wordOf = (value = ''): string => value.replace(/^[A-Z]+_/, '').toLowerCase();
const findingKey = ({ severity, code, kind, subject }: Finding) => keyOf(wordOf(severity), code, wordOf(kind), subject);

/** Waits until `read` returns exactly the expected findings, and otherwise reports the difference. */
async function awaitKeys(view: string, expected: Expected, read: () => Promise<string[]>): Promise<void> {
  const wanted = Object.keys(expected).sort();
  let seen: string[] = [];
  try {
    await until(view, async () => isDeepStrictEqual((seen = (await read()).sort()), wanted));
  } catch (cause) {
    throw new Error(`${view} shows [${seen.join(', ')}] instead of [${wanted.join(', ')}]`, { cause });
  }
}

async function runStatus(broker: Broker, format: string): Promise<{ text: string; exitCode: number }> {
  const [, text = '', exitCode] = /^(.*\n)(\d+)\n$/s.exec(await broker.paste(`penstock status -o ${format}; echo $?`))!;
  return { text, exitCode: Number(exitCode) };
}

async function checkCli(broker: Broker, expected: Expected, problems: number): Promise<Finding[]> {
  const [json, table] = [await runStatus(broker, 'json'), await runStatus(broker, 'table')];
  const { findings, problem_count: count } = JSON.parse(json.text) as { findings: Finding[]; problem_count: number };
  assert.deepEqual(findings.map(findingKey).sort(), Object.keys(expected).sort());
  assert.deepEqual([count, json.exitCode, table.exitCode], [problems, Math.sign(problems), Math.sign(problems)]);
  assert.match(table.text, problems > 0 ? /^PROBLEMS / : /^healthy /);
  const lines = [...table.text.matchAll(/^ {2}(!|note:) ([^:,]+)(?:, type \S+)?: (.*) \[(\S+)\]\n +(.*)$/gm)];
  assert.deepEqual(
    lines.map(([, mark, subject, , code, command]) => [
      keyOf(mark === '!' ? 'problem' : 'notice', code, subject),
      command,
    ]),
    findings.map((finding) => [findingKey(finding), finding.command]),
  );
  for (const [at, finding] of findings.entries()) {
    for (const cause of [finding.cause, lines[at]![3]]) assert.match(cause ?? '', expected[findingKey(finding)]!);
  }
  return findings;
}

async function readMetric(broker: Broker): Promise<string[]> {
  const text = await (await fetch(broker.metricsUrl, { headers: { Connection: 'close' } })).text();
  return [...text.matchAll(/^penstock_finding\{(.*)\} 1$/gm)].map(([, labels = '']) =>
    keyOf(...['severity', 'code', 'kind', 'subject'].map((name) => RegExp(`\\b${name}="(.*?)"`).exec(labels)?.[1])),
  );
}

async function checkOverview(tab: Tab, expected: Expected, findings: Finding[], problems: number): Promise<void> {
  await tab.open('');
  const health = tab.region('Health');
  const read = async () => {
    const items = await health.getByRole('listitem').evaluateAll((elements) =>
      elements.map((item) => {
        const [subject, code, cause, command] = [':scope > :is(a, b)', '.badge', 'p', 'code'].map(
          (selector) => item.querySelector(selector)?.textContent,
        );
        return { words: [item.ariaLabel ?? '', code ?? '', subject ?? ''], cause, command };
      }),
    );
    return items.map(({ words, ...rest }) => ({ key: keyOf(...words).toLowerCase(), ...rest }));
  };
  await awaitKeys('the overview', expected, async () => (await read()).map(({ key }) => key));
  for (const { key, cause, command } of await read()) {
    assert.match(cause ?? '', RegExp(expected[key]!, 'i'));
    assert.equal(command, findings.find((finding) => findingKey(finding) === key)?.command);
  }
  await tab.see(problems > 0 ? RegExp(`^${problems} problems? needs? attention$`) : 'All systems healthy', health);
  assert.equal(await tab.page.title(), keyOf(problems > 0 ? `(${problems})` : '', 'Overview · Penstock'));
}

/** All views must name the expected findings, and no others. Returns them. */
export async function checkVerdict(broker: Broker, tab: Tab, expected: Expected): Promise<Finding[]> {
  const problems = Object.keys(expected).filter((key) => key.startsWith('problem ')).length;
  await awaitKeys('GetStatus', expected, async () =>
    ((await broker.call('AdminService/GetStatus', {})).findings ?? []).map(findingKey),
  );
  const findings = await checkCli(broker, expected, problems);
  await awaitKeys('the metric', expected, () => readMetric(broker));
  await checkOverview(tab, expected, findings, problems);
  return findings;
}
