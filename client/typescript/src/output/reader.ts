// Turns the responses of StreamOutput into events.
import { invalidField, PenstockError, shown } from '../errors';
import type { OutputEntry, StreamOutputResponse } from '../gen/messages';
import { fromJson } from '../json/decode';
import { selectorOf, type Selector } from '../lookup';
import { checkOptions } from '../options';
import type { Codecs } from '../payload';
import { onAbort } from '../rpc/stops';
import { showMillis, toMillis } from '../span';
import { toTask } from '../task_spec';
import type { TaskTarget } from '../task_types';
import { clearTimeout, setTimeout } from '../timers';
import type { OutputEvent, OutputRestart, StreamOptions } from './types';

/** It calls `request` again for each reconnect. */
export type OutputSource = (
  request: () => Selector & { afterPosition: number },
  signal: AbortSignal,
) => AsyncIterable<{ response: StreamOutputResponse }>;

export async function* readOutput<Value>(
  source: OutputSource,
  target: TaskTarget,
  options: StreamOptions,
  codecs: Codecs | undefined,
): AsyncGenerator<OutputEvent<Value>, void, undefined> {
  checkOptions(options, ['after', 'timeout', 'signal']);
  let selector = selectorOf(target);
  let afterPosition = options.after ?? 0;
  if (!Number.isSafeInteger(afterPosition) || afterPosition < 0)
    throw invalidField('after', `must be a nonnegative integer, got ${shown(afterPosition)}`);
  const { signal, release } = withTimeout(options);
  try {
    for await (const { response } of source(() => ({ ...selector, afterPosition }), signal)) {
      // After a reconnect, a unique key could select another task.
      if (response.taskId !== '') selector = { taskId: response.taskId };
      for (const entry of response.entries) {
        signal.throwIfAborted();
        afterPosition = entry.position;
        yield toEvent<Value>(entry);
      }
      if (response.task === undefined) continue;
      yield { kind: 'end', task: toTask(response.task, codecs) };
      return;
    }
  } finally {
    release();
  }
}

function withTimeout({ timeout, signal }: StreamOptions): { signal: AbortSignal; release: () => void } {
  signal?.throwIfAborted();
  const stop = new AbortController();
  let timer: NodeJS.Timeout | undefined;
  if (timeout !== undefined) {
    const millis = toMillis(timeout, 'timeout');
    const message = `the stream did not end within ${showMillis(millis)}`;
    timer = setTimeout(() => stop.abort(new PenstockError('DEADLINE_EXCEEDED', message)), millis);
  }
  const forward = (): void => stop.abort(signal!.reason);
  onAbort(signal, forward);
  const release = (): void => {
    clearTimeout(timer);
    signal?.removeEventListener('abort', forward);
  };
  return { signal: stop.signal, release };
}

function toEvent<Value>({ position, json, step, restart }: OutputEntry): OutputEvent<Value> {
  if (restart === undefined)
    return { kind: 'item', position, value: fromJson(Buffer.from(json!), 'value') as Value, step };
  const steps = new Set(restart.steps);
  const discards: OutputRestart['discards'] = (item) =>
    item.position < position && (item.step ? steps.has(item.step) : item.position > restart.keepThrough);
  return { kind: 'restart', position, ...restart, discards };
}
