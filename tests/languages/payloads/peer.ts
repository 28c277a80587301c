// The TypeScript producer and worker of payloads_test.py, which describes the protocol.
import { createInterface } from 'node:readline';
import { Client, defineTask, Worker } from '../../../client/typescript/src';

type Integer = number | bigint;

const client = new Client();
const worker = new Worker({ queues: ['typescript'] });
const producers = new Map<string, (queue: string, notation: string) => Promise<{ id: string }>>();

function register<T>(kind: string, parse: (notation: string) => T, show: (value: T) => string): void {
  const task = defineTask<{ specimen: T }, string>('typescript', kind);
  worker.handle(task, ({ specimen }) => show(specimen));
  producers.set(kind, (queue, notation) => client.enqueue(task.with({ specimen: parse(notation) }, { queue })));
}

const words = (text: string): string[] => text.split(' ').filter(Boolean);
const parseInteger = (text: string): Integer => (Number.isSafeInteger(Number(text)) ? Number(text) : BigInt(text));
const showInteger = (value: Integer): string =>
  value === parseInteger(String(value)) ? String(value) : `${typeof value} ${value}`;
const parseString = (text: string): string => (text === 'eda080' ? '\ud800' : Buffer.from(text, 'hex').toString());
const showString = (value: string): string => (value === '\ud800' ? 'eda080' : Buffer.from(value).toString('hex'));

function showFloat(value: number | bigint): string {
  const bits = Buffer.alloc(8);
  bits.writeDoubleBE(Number(value)); // Go writes floats below 1e21 like integers.
  return bits.toString('hex');
}

function parsePair(pair: string): [string, Integer] {
  const [key = '', value = ''] = pair.split('=');
  return [parseString(key), parseInteger(value)];
}

register('integer', parseInteger, showInteger);
register(
  'optional',
  (text) => (text === 'none' ? null : parseInteger(text)),
  (value) => (value === null ? 'none' : showInteger(value)),
);
register('float', (text) => Buffer.from(text, 'hex').readDoubleBE(), showFloat);
register('string', parseString, showString);
register<string>(
  'time',
  (text) => new Date(parseInt(text)).toISOString(),
  (value) => String(new Date(value).getTime()),
);
// Go writes nil slices and maps as null.
register<string | null>(
  'bytes',
  (text) => Buffer.from(text, 'hex').toString('base64'),
  (value) => Buffer.from(value ?? '', 'base64').toString('hex'),
);
register<Integer[] | null>(
  'list',
  (text) => words(text).map(parseInteger),
  (values) => (values ?? []).map(showInteger).join(' '),
);
register<Record<string, Integer> | null>(
  'map',
  (text) => Object.fromEntries(words(text).map(parsePair)),
  (values) =>
    Object.entries(values ?? {})
      .map(([key, value]) => `${showString(key)}=${showInteger(value)}`)
      .sort()
      .join(' '),
);

async function main(): Promise<void> {
  worker.start();
  for await (const line of createInterface({ input: process.stdin })) {
    const { id, kind, queue, notation } = JSON.parse(line) as {
      id: number;
      kind: string;
      queue: string;
      notation: string;
    };
    try {
      console.log(JSON.stringify({ id, ok: (await producers.get(kind)!(queue, notation)).id }));
    } catch (error) {
      console.log(JSON.stringify({ id, error: String(error) }));
    }
  }
  await worker.stop();
  await client.close();
}

void main();
