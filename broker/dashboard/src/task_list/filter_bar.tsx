import { states } from '../api/values';
import { stateTones } from '../parts/bits';
import { Input } from '../parts/field';
import { FilterForm } from '../parts/filter_form';
import { filterNames, statesOf } from '../rules/filter';
import { route, tasksHref, type Params } from '../state/route';
import { maySomewhere } from '../state/session';
import type { Status } from '../state/status';
import { count, shortCount } from '../text/format';
import type { Counts, StateCount } from './counts';

const dates = ['created-after', 'created-before'];
const advanced = [
  'error',
  'unique-key',
  'tag',
  'key',
  'group',
  'where',
  'parent',
  'dead-letter-source',
  'worker',
  ...dates,
];

const written = ({ value, partial }: StateCount) =>
  (value < 1e6 ? count(value) : shortCount(value)) + (partial ? '+' : '');

const States = ({ params, counts }: { params: Params; counts: Counts }) => (
  <div class="states" role="group" aria-label="States">
    {states.map((state) => {
      const counted = counts.of(state);
      return (
        <label key={state} class={counted?.value ? stateTones[state] : 'plain'}>
          <input
            type="checkbox"
            name="state"
            value={state}
            defaultChecked={statesOf(params).includes(state)}
            onChange={(event) => event.currentTarget.form?.requestSubmit()}
          />
          <span>{state}</span> <b title={counts.error}>{counted ? written(counted) : counts.error ? '?' : '…'}</b>
        </label>
      );
    })}
  </div>
);

interface Props {
  params: Params;
  status: Status;
  counts: Counts;
  onEdited: (edited: boolean) => void;
}

export function FilterBar({ params, status, counts, onEdited }: Props) {
  const field = (name: string, label: string, hint?: string) => ({
    name,
    label,
    hint,
    initial: params[name],
    date: dates.includes(name),
  });
  const types = [...new Set(status.workers.flatMap((worker) => worker.types ?? []))].sort();
  const payloads = maySomewhere('read-payloads');
  const { live } = route.value.params;
  return (
    <FilterForm dates={dates} keep={{ live }} onEdited={onEdited}>
      <div class="fields task-search">
        <Input
          field={field('search', 'Search', `${payloads ? 'Payload, error' : 'Error'}, ID, type, tag, key or group`)}
        />
        <Input field={field('queue', 'Queue', 'All queues')} offers={status.queues.map(({ name = '' }) => name)} />
        <Input field={field('type', 'Type', 'All types')} offers={types} />
        <div class="buttons">
          <button class="main">Search</button>
          {filterNames.some((name) => params[name]) && (
            <a href={tasksHref({ live, workflows: params.workflows })}>Clear</a>
          )}
        </div>
      </div>
      <details open={advanced.some((name) => params[name])}>
        <summary>More filters</summary>
        <div class="fields thirds">
          <Input field={field('error', 'Error contains', 'e.g. timeout')} />
          <Input field={field('created-after', 'Created after', 'e.g. 2 hours')} />
          <Input field={field('created-before', 'Created before', 'e.g. 2026-11-22 15:04')} />
          <Input field={field('unique-key', 'Unique key')} />
          <Input field={field('tag', 'Tag')} />
          <Input field={field('key', 'FIFO key')} />
          <Input field={field('group', 'Group')} />
          <Input field={field('parent', 'Parent workflow', 'Task ID')} />
          <Input field={field('dead-letter-source', 'Dead-lettered from', 'Source queue, or * for any')} />
          <Input
            field={field('worker', 'Running on worker')}
            offers={[...new Set(status.workers.map(({ name = '' }) => name))]}
          />
          {payloads && <Input wide field={field('where', 'Payload condition', 'e.g. payload.customer == 42')} />}
        </div>
      </details>
      <States params={params} counts={counts} />
    </FilterForm>
  );
}
