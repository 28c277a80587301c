// Adds up the costs that one run reports, and sends the totals in the background.
import { scopes } from '../steps/scope';
import type { NamedCosts } from '../task_types';
import { hasCode } from '../upsert';
import type { ContextLinks } from '../worker/protocol';
import type { TaskContext } from '../worker/task_context';
import { amountMax, checkCosts } from './check';

export class CostReporter {
  private readonly totals = new Map<string, number>();
  /** Includes the units of reports that a replay holds back. */
  private units: NamedCosts = {};
  private changed = false;
  private sending = false;
  private drained: Promise<void> | undefined;

  constructor(
    private readonly task: TaskContext,
    private readonly links: ContextLinks,
  ) {}

  /** Validates and copies a report, and returns the function that counts it. */
  prepare(costs: NamedCosts): () => void {
    checkCosts(costs, 'costs');
    const units = { ...this.units, ...costs };
    checkCosts(units, 'costs');
    this.units = units;
    const amounts = Object.entries(costs);
    return () => {
      for (const [unit, amount] of amounts)
        this.totals.set(unit, Math.min((this.totals.get(unit) ?? 0) + amount, amountMax));
      this.changed ||= amounts.length > 0;
      if (!this.sending) this.drained = scopes.run({}, () => this.drain());
    };
  }

  /** Resolves when the totals have been sent, or the lease is gone. */
  async flush(): Promise<void> {
    const lost = new Promise<void>((resolve) => this.task.onCancel(() => this.task.holdsLease || resolve()));
    await Promise.race([this.drained, lost]);
  }

  private async drain(): Promise<void> {
    const { taskId, fencingToken } = this.task.delivery;
    this.sending = true;
    while (this.changed && this.task.holdsLease) {
      this.changed = false;
      const sent = this.links.reports.reportCost({ taskId, fencingToken, costs: Object.fromEntries(this.totals) });
      if (sent !== undefined) await sent.catch((error: unknown) => this.onFailure(error));
    }
    this.sending = false;
  }

  /** The work is already paid for, so a lost report does not fail the task. */
  private onFailure(err: unknown): void {
    const { task } = this;
    if (hasCode(err, 'ABORTED')) task.cancel('lease_lost');
    else this.links.logger?.warn({ taskId: task.id, err }, `cannot report the cost of task ${task.id}`);
  }
}
