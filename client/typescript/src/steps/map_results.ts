import type { MapResults } from './types';

export function mapResults(pages: () => AsyncIterable<PromiseSettledResult<unknown>[]>): MapResults<unknown, null> {
  const orNull = (entry: PromiseSettledResult<unknown>): unknown => (entry.status === 'fulfilled' ? entry.value : null);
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
      for await (const page of pages()) for (const entry of page) yield entry;
    },
  };
}
