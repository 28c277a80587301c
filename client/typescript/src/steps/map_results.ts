import { ChildFailed } from './errors';
import type { MapResults } from './types';

/** `pages` yields the decoded results, with a ChildFailed for each tolerated failure. */
export function mapResults(pages: () => AsyncIterable<unknown[]>): MapResults<unknown, null> {
  const orNull = (entry: unknown): unknown => (entry instanceof ChildFailed ? null : entry);
  const collect = async (): Promise<unknown[]> => {
    const results: unknown[] = [];
    for await (const page of pages()) results.push(...page.map(orNull));
    return results;
  };
  return {
    then: (onFulfilled, onRejected) => collect().then(onFulfilled, onRejected),
    async *[Symbol.asyncIterator]() {
      for await (const page of pages()) for (const entry of page) yield orNull(entry);
    },
    async *settled() {
      for await (const page of pages()) {
        for (const entry of page) {
          yield entry instanceof ChildFailed
            ? { status: 'rejected', reason: entry }
            : { status: 'fulfilled', value: entry };
        }
      }
    },
  };
}
