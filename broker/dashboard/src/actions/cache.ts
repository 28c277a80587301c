import { call } from '../api/connect';
import { mayChange } from '../state/session';
import { command } from '../text/command';
import type { Action, Outcome, Values } from './action';

const verb = 'Invalidate cache';
const text = 'The next caller runs the task again. Unfinished tasks continue, but their results are not cached.';

async function removeKey(queue: string, key: string): Promise<Outcome> {
  const { found } = await call('TaskService/InvalidateCache', { queue, key });
  return { text: found ? 'Invalidated the cache key.' : 'The key was not in the cache.' };
}

export const invalidateKey = (queue = '', key = ''): Action => ({
  offered: key !== '' && mayChange('operate', queue),
  verb,
  title: "Invalidate this task's cache key",
  text,
  line: () => command('cache invalidate', [queue, key]),
  run: () => removeKey(queue, key),
});

const isAll = (values: Values) => values.scope === 'all keys';

export const invalidateCache = (queue: string): Action => ({
  offered: mayChange('operate', queue),
  verb,
  title: `Invalidate cached results of ${queue}`,
  text,
  fields: [
    { name: 'scope', label: 'Scope', choices: ['one key', 'all keys'], initial: 'one key' },
    { name: 'key', label: 'Cache key', path: 'key', required: true, shown: (values) => !isAll(values) },
  ],
  line(values) {
    const all = isAll(values);
    return command('cache invalidate', all ? [queue] : [queue, values.key || 'KEY'], { all });
  },
  async run({ values }) {
    if (!isAll(values)) return removeKey(queue, values.key ?? '');
    await call('TaskService/InvalidateCache', { queue, all: true });
    return { text: `Invalidated all cached results of ${queue}.` };
  },
});
