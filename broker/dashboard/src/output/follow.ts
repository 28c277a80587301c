// Reads a task's output while its page is visible. Browsers allow only six connections per host, across all tabs.
import { useEffect, useMemo, useState } from 'preact/hooks';
import { asCallError, stream, type CallError } from '../api/connect';
import { isUnfinished, num, stateOf } from '../api/values';
import type { Task } from '../gen/api';
import { Store, useStore } from '../state/store';
import { maxItems, OutputTail } from './tail';

const retryMs = 2000;
const redrawMs = 100;

export interface Followed extends ReturnType<OutputTail['view']> {
  restarts: number;
  live: boolean;
  error?: CallError;
}

class Follower extends Store<Followed | undefined> {
  private redraw: number | undefined;
  private status: Pick<Followed, 'live' | 'error'> = { live: false };

  constructor(
    private readonly taskId: string,
    private readonly tail: OutputTail,
  ) {
    super(undefined);
  }

  async follow(unfinished: boolean, signal: AbortSignal): Promise<void> {
    while (!signal.aborted) {
      const error = await this.read(unfinished, signal);
      // A task can die and be redriven between two polls of the page, so its end is not necessarily final.
      const again = error ? error.away || error.code === 'resource_exhausted' : unfinished;
      if (!again) return;
      await new Promise((resolve) => setTimeout(resolve, retryMs));
    }
  }

  private async read(unfinished: boolean, signal: AbortSignal): Promise<CallError | undefined> {
    const request = { taskId: this.taskId, afterPosition: String(this.tail.position) };
    try {
      for await (const { entries = [], task } of stream('OutputService/StreamOutput', request, signal)) {
        signal.throwIfAborted();
        this.tail.add(entries);
        this.publish({ live: unfinished && !task });
      }
      return undefined;
    } catch (thrown) {
      const error = asCallError(thrown);
      if (!signal.aborted) this.publish({ live: false, error });
      return error;
    }
  }

  private publish(status: typeof this.status): void {
    this.status = status;
    this.redraw ??= window.setTimeout(() => {
      this.redraw = undefined;
      this.set({ ...this.tail.view(), restarts: this.tail.restarts, ...this.status });
    }, redrawMs);
  }
}

function useHidden(): boolean {
  const [hidden, setHidden] = useState(document.hidden);
  useEffect(() => {
    const update = () => setHidden(document.hidden);
    document.addEventListener('visibilitychange', update);
    update();
    return () => document.removeEventListener('visibilitychange', update);
  }, []);
  return hidden;
}

export function useOutput({ taskId = '', state, outputEntries }: Task): Followed | undefined {
  const skipped = Math.max(0, num(outputEntries) - maxItems);
  const follower = useMemo(() => new Follower(taskId, new OutputTail(skipped)), [taskId]);
  const unfinished = isUnfinished(stateOf(state));
  const hidden = useHidden();
  useEffect(() => {
    const stop = new AbortController();
    if (!hidden) void follower.follow(unfinished, stop.signal);
    return () => stop.abort();
  }, [follower, hidden, unfinished || outputEntries]);
  return useStore(follower);
}
