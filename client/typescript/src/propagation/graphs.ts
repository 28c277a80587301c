// The broker creates the tasks of a graph, so they need their own copy of the headers that middleware adds.
import { variedHeaders } from '../cache/policy';
import type { DraftStep } from '../task_spec';
import type { NewTask } from '../task_types';
import { applicationHeaders } from './headers';

/** `given` and `final` are the graph's own task before and after the middleware. */
export function withStepHeaders(given: NewTask, final: NewTask): NewTask {
  // Headers that come with a new payload may describe its encoding, which the steps do not share.
  if (final?.workflow === undefined || final.payload !== given.payload) return final;
  // The steps are part of the default cache key.
  const varied =
    final.cache && !final.cache.key ? variedHeaders(final.cache)?.map((name) => name.toLowerCase()) : undefined;
  const added = applicationHeaders(final.headers).filter(
    (name) => final.headers![name] !== given.headers?.[name] && (varied?.includes(name.toLowerCase()) ?? true),
  );
  return added.length === 0
    ? final
    : inherit(final, Object.fromEntries(added.map((name) => [name, final.headers![name]!])));
}

function inherit(task: NewTask, headers: Record<string, string>): NewTask {
  const workflow = task.workflow && {
    ...task.workflow,
    steps: task.workflow.steps.map((step: DraftStep) => ({
      ...step,
      draft: step.draft && inherit(step.draft, headers),
    })),
  };
  return { ...task, headers: { ...headers, ...task.headers }, workflow };
}
