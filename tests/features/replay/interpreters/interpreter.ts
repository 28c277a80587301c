// The TypeScript interpreter of ../README.md.
import { createInterface } from 'node:readline';
import { setTimeout } from 'node:timers/promises';
import { ChildFailed, defineTask, RejectError, Worker } from '../../../../client/typescript/src/index';
import type { SelectCase, TaskContext } from '../../../../client/typescript/src/index';
import { after, onSignal, PenstockError, StepInterrupted } from '../../../../client/typescript/src/index';

/** Has the fields of all kinds of nodes. */
interface Node extends Record<'steps' | 'body' | 'then' | 'else' | 'catch' | 'finally', Node[]> {
  op: string;
  name: string;
  step?: string;
  signal: string;
  contains: string;
  scope: string;
  attempts?: number;
  ms?: number;
  timeout?: number;
  times: number;
  style: number;
  labels: string[];
  items: string[];
  rethrow: boolean;
  branches: Node[][];
}

interface Response {
  id: number;
  program: Node[];
  value?: string;
  error: string;
  code: number;
  message: string;
}

class Declined extends Error {
  constructor(
    message: string,
    readonly code: number,
  ) {
    super(message);
  }
}

class Unavailable extends RangeError {
  readonly #code: number;

  constructor({ message, code }: Response) {
    super(message);
    this.#code = code;
  }

  get code(): number {
    return this.#code;
  }
}

const child = defineTask<object, string>('replay', 'child');
const pending = new Map<number, (response: Response) => void>();
let lastId = 0;

function ask(request: object): Promise<Response> {
  return new Promise((resolve) => {
    pending.set(++lastId, resolve);
    console.log(JSON.stringify({ id: lastId, ...request }));
  });
}

async function perform(effect: object): Promise<string> {
  const response = await ask(effect);
  if (response.value !== undefined) return response.value;
  throw response.error === 'Declined' ? new Declined(response.message, response.code) : new Unavailable(response);
}

function labelOf(error: unknown): string {
  if (error instanceof Declined) return `Declined:${error.code}`;
  if (error instanceof Unavailable) return `Unavailable:${error.code}`;
  if (error instanceof ChildFailed) return 'Child';
  if (error instanceof StepInterrupted) return 'Interrupted';
  return error instanceof PenstockError && error.code === 'DEADLINE_EXCEEDED' ? 'Timeout' : '';
}

class Branch {
  constructor(
    private readonly task: Pick<TaskContext, 'id' | 'step'>,
    private trace: string,
  ) {}

  /** Returns what the block adds to a copy of the trace. */
  async fork(block: Node[], scope: string): Promise<string> {
    const { task, trace } = this;
    const branch = new Branch(task, trace);
    await branch.block(block, scope);
    return branch.trace.slice(trace.length);
  }

  private async block(block: Node[], scope: string): Promise<void> {
    for (const node of block) await this.execute(node, scope);
  }

  private async execute(node: Node, scope: string): Promise<void> {
    switch (node.op) {
      case 'if':
        return this.block(this.trace.includes(node.contains) ? node.then : node.else, scope);
      case 'patched':
        return this.block((await this.task.step.patched(node.name + scope)) ? node.then : node.else, scope);
      case 'forget':
        this.trace = '';
        return;
      case 'loop':
        for (let index = 0; index < node.times; index++) await this.block(node.body, `${scope}.${index}`);
        return;
      case 'try':
        return this.tryFinally(node, scope);
      case 'completed':
        return this.completed(node, scope);
      case 'interrupt':
        if (scope !== node.scope) return;
        await ask({ ask: 'interrupt', task: this.task.id });
        throw new Error('interrupted');
      default:
        this.trace += await this.entry(node, scope);
    }
  }

  private async tryFinally(node: Node, scope: string): Promise<void> {
    try {
      await this.tryCatch(node, scope);
    } catch (error) {
      if (labelOf(error)) await this.block(node.finally, scope);
      throw error;
    }
    await this.block(node.finally, scope);
  }

  private async tryCatch(node: Node, scope: string): Promise<void> {
    try {
      await this.block(node.body, scope);
    } catch (error) {
      const label = labelOf(error);
      if (!node.labels.includes(label)) throw error;
      this.trace += label.includes(':') ? `caught=${label}:${(error as Error).message};` : `caught=${label};`;
      await this.block(node.catch, scope);
      if (node.rethrow) throw error;
    }
  }

  /** A race of promises that have already settled prefers the first in the list, so `ended` keeps the order. */
  private async completed(node: Node, scope: string): Promise<void> {
    const ended: Promise<string>[] = [];
    const running = new Set<Promise<void>>();
    for (const entry of node.steps.map((each) => this.entry(each, scope))) {
      const onEnd = (): void => {
        ended.push(entry);
        running.delete(end);
      };
      const end = entry.then(onEnd, onEnd);
      running.add(end);
    }
    for (const index of node.steps.keys()) {
      if (index === ended.length) await Promise.race(running);
      this.trace += await ended[index];
      await this.block(node.body, `${scope}.${index}`);
    }
  }

  private async parallel(node: Node, scope: string): Promise<string> {
    const branches = node.branches.map((block) => this.fork(block, scope));
    if (node.style % 3 === 0) await Promise.allSettled(branches);
    return (await Promise.all(branches)).join('');
  }

  private async race(node: Node, scope: string): Promise<string> {
    const entries = node.steps.map((each) => this.entry(each, scope));
    if (node.style % 3 === 0) return Promise.race(entries);
    if (node.style % 3 === 1) return await Promise.race(entries.map(async (entry) => await entry));
    return entries[await Promise.any(entries.map((entry, index) => Promise.allSettled([entry]).then(() => index)))]!;
  }

  private async select(node: Node, scope: string): Promise<string> {
    const caseOf = ({ op, name, ms, signal }: Node): SelectCase => {
      if (op === 'call') return child.with(this.effect(name + scope));
      return op === 'sleep' ? after(ms!) : onSignal(signal);
    };
    const cases = Object.fromEntries(node.steps.map((each) => [each.name + scope, caseOf(each)]));
    const winner = await this.task.step.select((node.step ?? node.name) + scope, cases);
    return `${winner.case}=${winner.value ?? ''};`;
  }

  private entry(node: Node, scope: string): Promise<string> {
    if (node.op === 'parallel' || node.op === 'race' || node.op === 'select') return this[node.op](node, scope);
    return this.step(node, scope).then((value) => `${node.name}${scope}=${value ?? ''};`);
  }

  private async step(node: Node, scope: string): Promise<unknown> {
    const { op, attempts, ms, signal, timeout, items } = node;
    const { step } = this.task;
    const name = (node.step ?? node.name) + scope;
    const effect = this.effect(node.name + scope);
    switch (op) {
      case 'run':
        return step.run(name, () => perform(effect), {
          maxAttempts: attempts,
          retryPolicy: { initialBackoff: ms },
          timeout,
        });
      case 'sleep':
        return step.sleep(name, ms!);
      case 'signal':
        return (await step.waitForSignal(name, { signalName: signal, timeout: ms }))?.value ?? 'timeout';
      case 'call':
        return step.call(name, child.with(effect));
      case 'map': {
        const results = await step.map(
          name,
          child,
          items.map((item) => this.effect(`${node.name}${scope}.${item}`)),
        );
        return items.map((item, index) => `${item}:${results[index]},`).join('');
      }
      case 'defer':
        return step.defer(name, child.with(effect));
      case 'timer':
        return setTimeout(ms);
      default:
        throw new RejectError(`unknown op ${op}`);
    }
  }

  private effect(step: string): object {
    return { ask: 'effect', task: this.task.id, step, trace: this.trace };
  }
}

void new Worker({ queues: ['replay'], concurrency: 256 })
  .handle(child, (effect) => perform(effect).catch((error: Error) => Promise.reject(new RejectError(error.message))))
  .handle('program', async (_, { id, step }) => {
    const { program } = await ask({ ask: 'program', task: id });
    return new Branch({ id, step }, '').fork(program, '');
  })
  .run()
  .then(() => process.exit(0));

createInterface(process.stdin)
  .on('line', (line) => {
    const response = JSON.parse(line) as Response;
    pending.get(response.id)!(response);
    pending.delete(response.id);
  })
  .on('close', () => process.exit(0));
