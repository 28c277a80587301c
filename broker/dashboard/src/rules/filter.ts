// A filter as the address and the command line have it: the parameters are the options of `penstock task list`.
import { states, stateOf, toTaskState, type State } from '../api/values';
import type { TaskFilter } from '../gen/api';
import { brokerNow } from '../state/clock';
import { usesUtc } from '../state/preferences';
import type { Params } from '../state/route';
import { may, maySomewhere } from '../state/session';
import { ifGiven, parseTime } from '../text/parse';

export const filterNames = [
  'search',
  'queue',
  'state',
  'type',
  'error',
  'unique-key',
  'tag',
  'key',
  'group',
  'created-after',
  'created-before',
  'where',
  'parent',
  'dead-letter-source',
  'worker',
] as const;

export function statesOf(params: Params): State[] {
  const named = params.state?.split(',') ?? [];
  return states.filter((state) => named.includes(state));
}

/** Throws if a state or a time is wrong. A time such as "2h" counts back from now. */
export function toFilter(params: Params): TaskFilter {
  const { queue, type, error, tag, key, group, where, parent, worker, search: text } = params;
  const readsPayloads = queue ? may('read-payloads', queue) : maySomewhere('read-payloads');
  const unknown = params.state?.split(',').find((name) => name && !states.some((state) => state === name));
  if (unknown) throw new Error(`Invalid state "${unknown}". Use one of: ${states.join(', ')}`);
  return {
    ...{ queue, type, error, tag, key, group, where, parent, worker, text },
    uniqueKey: params['unique-key'],
    deadLetterSource: params['dead-letter-source'],
    workflows: params.workflows ? true : undefined,
    searchPayloads: !!text && readsPayloads,
    states: statesOf(params).map(toTaskState),
    startCreateTime: ifGiven(params['created-after'], (time) => parseTime(time, brokerNow(), usesUtc())),
    endCreateTime: ifGiven(params['created-before'], (time) => parseTime(time, brokerNow(), usesUtc())),
  };
}

/** `--search` includes payloads unless this option is given. */
export const searchOptions = ({ text, searchPayloads }: TaskFilter) => ({ 'skip-payloads': !!text && !searchPayloads });

export function toParams(filter: TaskFilter): Params {
  const { queue, type, error, tag, key, group, where, parent, worker } = filter;
  const workflows = filter.workflows ? 'yes' : undefined;
  const state = filter.states?.map(stateOf).join(',');
  const times = { 'created-after': filter.startCreateTime, 'created-before': filter.endCreateTime };
  const names = { 'unique-key': filter.uniqueKey, 'dead-letter-source': filter.deadLetterSource };
  return {
    queue,
    state,
    type,
    error,
    tag,
    key,
    group,
    ...names,
    ...times,
    where,
    parent,
    worker,
    workflows,
    search: filter.text,
  };
}
