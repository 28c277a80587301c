// The failures that a handler has received in this run: when they become final, and what throwing one means.
import { isError, orElse } from '../../worker/error_report';
import type { Journal } from '../journal';
import type { Operation } from '../operation';
import { followRejection, isUnread } from '../promises/graph';
import { isPostponement } from '../run_options';

const wrappersMax = 2000;

export class FailureLedger {
  readonly all: Operation[] = [];
  private provisional: Operation[] = [];

  constructor(private readonly journal: Journal) {}

  add(operation: Operation): void {
    this.all.push(operation);
    followRejection(operation.node);
    if (operation.sequence > 0 && operation.step!.state !== 'completed') this.provisional.push(operation);
  }

  has(error: unknown): boolean {
    return this.all.some(({ failure }) => failure!.error === error);
  }

  /** The steps whose failures the handler may have acted on, and which are not final yet. */
  caught(): string[] {
    this.provisional = this.provisional.filter((operation) => !this.isFinal(operation));
    return this.provisional.filter(({ node }) => !isUnread(node)).map(({ name }) => name);
  }

  /** Whether a failure is on its way to the handler, so that it may be the reason why other steps are aborted. */
  get hasUnread(): boolean {
    return this.caught().length < this.provisional.length;
  }

  /** Explains why a retry of the task would end with this error again, if that is so. */
  rejectionFor(thrown: unknown): string | undefined {
    const sources = this.sourcesOf(thrown);
    const reasons = sources.map((operation) => {
      const { name, kind, step } = operation;
      if (this.isFinal(operation)) {
        return `step ${name} failed and the handler continued, so the failure is final; use \`penstock workflow retry --from STEP\` with the first step that the handler has undone`;
      }
      if (kind !== 'run' || step?.state !== 'failed' || step.attempts === 0 || isPostponement(thrown)) return undefined;
      return `step ${name} has used up its attempts; use \`penstock workflow retry\``;
    });
    return reasons.includes(undefined) ? undefined : reasons[0];
  }

  /** The step whose signal could not be decoded, if `thrown` is or wraps that error. */
  undecodableIn(thrown: unknown): Operation | undefined {
    return this.sourcesOf(thrown).find(({ step }) => step?.state === 'completed');
  }

  private isFinal({ name, step }: Operation): boolean {
    return step?.handled || this.journal.handled.has(name);
  }

  /** The steps whose errors `thrown` is or wraps. The cause of a step's error does not count. */
  private sourcesOf(thrown: unknown): Operation[] {
    const byError = new Map(this.all.map((operation) => [operation.failure!.error, operation]));
    const sources: Operation[] = [];
    const errors = new Set([thrown]);
    for (const error of errors) {
      const source = byError.get(error);
      if (source !== undefined) sources.push(source);
      else if (errors.size < wrappersMax) for (const inner of orElse(() => wrappedBy(error), [])) errors.add(inner);
    }
    return sources;
  }
}

function wrappedBy(error: unknown): unknown[] {
  if (!isError(error)) return [];
  const values = Object.values(Object.getOwnPropertyDescriptors(error)).flatMap(({ value }) => value as unknown);
  return [...values.filter(isError), ...('cause' in error ? [error.cause] : [])];
}
