// What needs no browser.
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { test } from 'node:test';
import mediaTypes from '../../../tests/languages/payloads/media_types.json';
import { checkPayload } from '../src/actions/payload';
import type { Task } from '../src/gen/api';
import { groupDead } from '../src/rules/dead_groups';
import { allows, fits } from '../src/rules/rights';
import { parseAnsi, stripAnsi } from '../src/text/ansi';
import { command, quote } from '../src/text/command';
import { indentJson, textOf } from '../src/text/content';
import { exactSize, exactSpan, rate, rateFormatFor, relative, size, span, throttleRate } from '../src/text/format';
import { parseCount, parseRate, parseSize, parseSpan, parseTime } from '../src/text/parse';

test('a quoted word reaches the program as it is', () => {
  const words = [
    'plain',
    '',
    'a b',
    "it's",
    '"$HOME" `x` $(y) \\',
    '*',
    '~',
    '=a',
    '#',
    '!x',
    "a\n'b\\",
    '\x1b[1m',
    'é\u202e1',
  ];
  const printed = execFileSync('bash', ['--norc', '-c', `printf '%s\\0' ${words.map(quote).join(' ')}`], {
    encoding: 'utf8',
  });
  assert.deepEqual(printed.split('\0').slice(0, -1), words);
});

test('a value that begins with a dash is not taken for an option', () => {
  assert.equal(
    command('queue pause', ['-q'], { key: '-k', for: '', force: true }),
    'penstock queue pause --key=-k --force -- -q',
  );
});

test('figures are written as penstock writes them', () => {
  assert.deepEqual([0, 0.0004, 0.25, 1.54, 59.7, 3600, 3725, 90_000].map(span), [
    '0s',
    '0.4ms',
    '250ms',
    '1.5s',
    '1m',
    '1h',
    '1h 2m',
    '1d 1h',
  ]);
  assert.deepEqual([0, 1023, 1536, 2 ** 30].map(size), ['0 B', '1023 B', '1.5 KiB', '1 GiB']);
  assert.deepEqual([0, 0.1, 2.34, 1234, 350_000].map(rate), ['0/s', '6/min', '2.3/s', '1,234/s', '350K/s']);
  assert.deepEqual(
    [-90_000, 0, 7_200_000].map((time) => relative(time, 0)),
    ['1m 30s ago', 'now', 'in 2h'],
  );
  assert.deepEqual(
    ['1s', '600s', '0.1s'].map((period) => throttleRate({ tasks: 5, period })),
    ['5/s', '5/10m', '5/100ms'],
  );
  for (const seconds of [0, 0.25, 90, 3600, 604_800]) assert.equal(parseSpan(exactSpan(seconds)), seconds);
});

test('rates that are compared share a unit', () => {
  const format = (...rates: number[]) => rates.map(rateFormatFor(rates));
  assert.deepEqual(format(1.6, 0.8), ['1.6/s', '0.8/s']);
  assert.deepEqual(format(0, 0.5), ['0/min', '30/min']);
  assert.deepEqual(format(2, 1 / 3600), ['120/min', '0.02/min']);
});

test('values are read as penstock reads them, and wrong ones are refused', () => {
  assert.deepEqual(['250ms', '5 min', '1h30m', '1.5 h', '7d'].map(parseSpan), [0.25, 300, 5400, 5400, 604_800]);
  assert.deepEqual(['0', '+2 Hours', '1 week 2 days', '.5hr', '10 secs'].map(parseSpan), [0, 7200, 777_600, 1800, 10]);
  for (const text of ['2026-11-22', '2026-11-22t00z', '2026-11-22 01:00:00,000 +01', '2026-11-22 0:00 GMT'])
    assert.equal(parseTime(text, 0, true), '2026-11-22T00:00:00.000Z', text);
  assert.equal(parseCount('1,000,000'), 1e6);
  assert.deepEqual(parseRate('5/10m'), { tasks: 5, period: 600 });
  assert.equal(parseTime('2026-11-22 16:04+0100', 0, true), '2026-11-22T15:04:00.000Z');
  assert.equal(parseTime('2 hours', 7_200_000, true), '1970-01-01T00:00:00.000Z');
  for (const text of ['', '5', '-1s', '1h x', '1M', '1,5h', '1.2.3s'])
    assert.throws(() => parseSpan(text), /Invalid duration/);
  for (const text of ['1.5', '1,5', '-1']) assert.throws(() => parseCount(text), /Invalid number/);
  for (const text of ['5', '0/s', '5/0s', '5/x']) assert.throws(() => parseRate(text), /Invalid rate/);
  for (const text of ['2026-02-30', '2026-13-01 00:00Z', '999999999999d'])
    assert.throws(() => parseTime(text, 0, true), /Invalid time/);
});

test('sizes are parsed and edited without rounding', () => {
  assert.deepEqual(['0', '4,096', '10 bytes', '1.5k', '2 GiB', '500MB'].map(parseSize), [
    0,
    4096,
    10,
    1536,
    2 ** 31,
    5e8,
  ]);
  for (const text of ['', '-1', '0.5', '1,5GB', '1 GiBs', '99999TiB'])
    assert.throws(() => parseSize(text), /Invalid size/);
  assert.deepEqual([0, 1025, 2 ** 31, 5e8].map(exactSize), ['0', '1025', '2GiB', '500MB']);
});

test('indented JSON keeps its numbers, texts and order', () => {
  const indented = '{\n  "2": 9007199254740993,\n  "1": [\n    "a, \\"{b}\\": c",\n    {}\n  ]\n}';
  assert.equal(indentJson('{"2":9007199254740993, "1":["a, \\"{b}\\": c",{ }]}'), indented);
  assert.equal(indentJson('{"a":'), undefined);
  assert.equal(textOf(Uint8Array.of(0xff, 0x41)), undefined);
});

test('dead tasks are grouped by what their errors have in common', () => {
  const dead = (message?: string): Task => ({
    spec: { queue: 'mail', type: 'send' },
    lastError: message === undefined ? undefined : { type: 'exit 1', message },
    deadReason: message === undefined ? 'DEAD_REASON_EXPIRED' : 'DEAD_REASON_REJECTED',
  });
  const messages = [
    '550 no user a@x.org',
    '\x1b[1;31m550 no user b@y.org\x1b[0m',
    '551 no user c@x.org',
    'order 123 is "gone"',
    'order 45678 is "gone"',
    '',
    undefined,
  ];
  assert.deepEqual(
    groupDead(messages.map(dead)).map(({ message, tasks }) => [message, tasks.length]),
    [
      ['550 no user …', 2],
      ['order … is "gone"', 2],
      ['551 no user c@x.org', 1],
      ['', 1],
      ['', 1],
    ],
  );
});

test('errors that consist only of quoted text are not merged', () => {
  const messages = ["'email'", "'price'", '"a"', '"b"', "KeyError: 'email'", "KeyError: 'price'"];
  const groups = groupDead([...messages, ...messages].map((message) => ({ lastError: { message } })));
  assert.deepEqual(
    groups.map(({ message }) => message),
    messages,
  );
});

test('terminal colors are kept and other escape sequences are dropped', () => {
  assert.deepEqual(parseAnsi('\x1b[1;31ma\x1b[22;48;5;32mb\x1b[mc'), [
    { text: 'a', color: 'red', bold: true },
    { text: 'b', color: 'red', bold: false },
    { text: 'c', color: undefined, bold: false },
  ]);
  assert.equal(stripAnsi('\x1b[2K\x1b]8;;file:a\x1b\\link\x1b]8;;\x07\x1b(B [31m\x1b[3'), 'link [31m');
});

test('a star in a pattern stands for any text', () => {
  for (const pattern of ['*', 'mail-eu', 'mail-*', '*-eu', 'm*l*u']) assert.ok(fits(pattern, 'mail-eu'), pattern);
  for (const pattern of ['mail', 'mail.*', 'mail-e*eu']) assert.ok(!fits(pattern, 'mail-eu'), pattern);
  assert.ok(!fits('mail-*', '*'));
});

test('enqueue includes submit and signal, which include nothing', () => {
  const rights = ['enqueue', 'submit', 'signal'] as const;
  for (const granted of rights) {
    const allowed = rights.filter((right) => allows([{ queues: ['q'], rights: [granted] }], right, 'q'));
    assert.deepEqual(allowed, granted === 'enqueue' ? rights : [granted]);
  }
});

test('a payload is validated if its content type declares JSON', () => {
  for (const type of mediaTypes.json) {
    checkPayload({ payload: '["\\ud83d", 1e999]', 'content-type': type });
    assert.throws(() => checkPayload({ payload: '{', 'content-type': type }), /Invalid JSON/, type);
  }
  for (const type of mediaTypes.other) checkPayload({ payload: '{', 'content-type': type });
});
