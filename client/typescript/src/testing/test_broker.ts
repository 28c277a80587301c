import { spawn, type ChildProcessByStdio } from 'node:child_process';
import { once } from 'node:events';
import { createInterface } from 'node:readline';
import type { Readable, Writable } from 'node:stream';
import { devServiceAdvanceClock, devServiceStartBroker, devServiceStopBroker } from '../gen/messages';
import { PenstockError } from '../errors';
import { brand } from '../identity';
import { checkOptions } from '../options';
import { Calls } from '../rpc/calls';
import { Channel } from '../rpc/channel';
import { toEndpoints } from '../rpc/endpoint';
import { plaintextEndpoints } from '../rpc/tls';
import type { Span } from '../span';
import { packagedBroker } from './packaged_broker';

export interface TestBrokerOptions {
  /** The program `penstock-broker`. Default: `PENSTOCK_BROKER_PROGRAM`, then the package `penstock-queue-bin`, then PATH. */
  program?: string;
  /** Time stands still but for `advance`. */
  stillClock?: boolean;
  /** Further options of the program, for instance `['--limits.payload', '10KiB']`. */
  options?: readonly string[];
}

const timeout = 30_000;

/**
 * A real broker for a test, which keeps all in memory and whose clock the test moves. It ends with the process that
 * started it.
 *
 *     const broker = await TestBroker.start();
 *     const client = new Client({ endpoint: broker.endpoint });
 *     await client.enqueue('mail', 'mail.remind', { to: 'ada@example.org' }, { delay: '30d' });
 *     await broker.advance('30d');
 */
export class TestBroker {
  static {
    brand(this, 'TestBroker');
  }

  private constructor(
    /** For the option `endpoint` of clients and workers. */
    readonly endpoint: string,
    private readonly child: ChildProcessByStdio<Writable, Readable, null>,
    private readonly channel: Channel,
    private readonly calls: Calls,
  ) {}

  static async start(options: TestBrokerOptions = {}): Promise<TestBroker> {
    checkOptions(options, ['program', 'stillClock', 'options']);
    const program =
      options.program ?? (process.env['PENSTOCK_BROKER_PROGRAM'] || packagedBroker() || 'penstock-broker');
    const flags = [
      '--dev',
      '--until-input-ends',
      ...(options.stillClock ? ['--still-clock'] : []),
      ...(options.options ?? []),
    ];
    const child = spawn(program, flags, { stdio: ['pipe', 'pipe', 'inherit'] });
    const variables = await new Promise<Map<string, string>>((resolve, reject) => {
      child.once('error', (error: NodeJS.ErrnoException) => {
        const hint =
          error.code === 'ENOENT' ? '; set PENSTOCK_BROKER_PROGRAM, or the option program, to penstock-broker' : '';
        reject(new PenstockError('NOT_FOUND', `cannot start ${program}: ${error.message}${hint}`, { cause: error }));
      });
      child.once('exit', (code) => reject(new PenstockError('UNAVAILABLE', `${program} exited with code ${code}`)));
      const found = new Map<string, string>();
      createInterface({ input: child.stdout }).on('line', (line) => {
        const at = line.indexOf('=');
        found.set(line.slice(0, at), line.slice(at + 1));
        if (found.has('PENSTOCK_ENDPOINT') && found.has('PENSTOCK_DEV_ENDPOINT')) resolve(found);
      });
    });
    child.unref();
    for (const stream of [child.stdin, child.stdout]) (stream as Partial<NodeJS.RefCounted>).unref?.();
    const channel = new Channel({
      endpoints: toEndpoints(variables.get('PENSTOCK_DEV_ENDPOINT')),
      tls: undefined,
      token: undefined,
      reconnect: { min: 10, max: 1000 },
      skipsProtocolCheck: true,
    });
    const endpoint = variables.get('PENSTOCK_ENDPOINT')!;
    if (!flags.some((flag) => flag.startsWith('--tls'))) plaintextEndpoints.add(endpoint);
    return new TestBroker(endpoint, child, channel, new Calls(channel, false));
  }

  /** Moves the broker's clock, and returns its time: what is due by then becomes due now. */
  async advance(by: Span): Promise<Date> {
    return (await this.calls.ask(devServiceAdvanceClock, { by }, { timeout })).time!;
  }

  /** The broker goes away, as on SIGTERM. It keeps what it had acknowledged. */
  async stop(): Promise<void> {
    await this.calls.ask(devServiceStopBroker, {}, { timeout });
  }

  /** The broker comes back at the same address. */
  async restart(): Promise<void> {
    await this.calls.ask(devServiceStartBroker, {}, { timeout });
  }

  /** Ends the program. */
  async close(): Promise<void> {
    plaintextEndpoints.delete(this.endpoint);
    this.calls.close();
    this.channel.close();
    if (this.child.exitCode !== null || this.child.signalCode !== null) return;
    this.child.ref();
    const ended = once(this.child, 'exit');
    this.child.stdin.end();
    await ended;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.close();
  }
}
