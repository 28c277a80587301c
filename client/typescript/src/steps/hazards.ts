// Warns about durable handlers that lose or repeat work.
import type { Step } from '../gen/messages';
import type { TaskContext } from '../worker/task_context';
import type { Operation } from './operation';
import { destinationOf, lostHandMadeRace } from './promises/graph';

/** `open` has the steps that were not delivered when the handler returned. */
export function checkAwaited(task: TaskContext, open: Iterable<Operation>): void {
  const dropped = [...open].find(({ kind, node }) => {
    const destination = destinationOf(node);
    // These take effect without being awaited, but the code after them does not run.
    if (kind === 'run' || kind === 'defer') return destination === 'open' && !lostHandMadeRace(node);
    // A callback on a wait listens for an event that need not occur.
    return destination === 'nowhere' || (destination === 'open' && (kind === 'call' || kind === 'map'));
  });
  if (dropped === undefined) return;
  task.warn(
    'unawaited-step',
    `the handler returned without awaiting step ${dropped.name}, which cancels its wait or children and the code after it; await the step, or use task.enqueue`,
  );
}

/** Adding or removing a step is safe. Doing both at the same point of the history suggests a rename. */
export function checkRenames(task: TaskContext, started: readonly Operation[], uncalled: readonly Step[]): void {
  for (const { name, kind, origin, state } of uncalled) {
    if (name.endsWith('(lost race)') || (state !== 'completed' && state !== 'running')) continue;
    const successor = started.find(
      (each) => each.kind === kind && !each.failure && each.header.origin.afterSequence === origin?.afterSequence,
    );
    if (successor === undefined) continue;
    return task.warn(
      'renamed-step',
      `step ${successor.name} started in place of the stored step ${name}, so its work may be repeated; keep step names until started workflows have ended, and put clocks and random values inside steps`,
    );
  }
}

export function checkSignalUse(task: TaskContext, { name, kind, step, node }: Operation): void {
  if (kind !== 'signal' || step?.timedOut || !lostHandMadeRace(node)) return;
  task.warn(
    'abandoned-wait',
    `step ${name} took a signal after the \`new Promise\` around it had settled, so no later wait gets that signal; use Promise.race or step.select`,
  );
}
