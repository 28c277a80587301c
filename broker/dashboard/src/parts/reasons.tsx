// The broker's reasons why a task waits, each with the way to what is in the way.
import type { WaitReason } from '../gen/api';
import { href, queueHref, taskHref } from '../state/route';
import { sentence } from '../text/format';

function remedy({ code, throttle }: WaitReason, queue: string | undefined): [href: string, text: string] | undefined {
  switch (code) {
    case 'CODE_QUEUE_PAUSED':
    case 'CODE_COOLING':
    case 'CODE_DEAD_LETTERED':
      return [queueHref(queue), queue ? 'View queue' : 'View queues'];
    case 'CODE_QUEUE_FULL':
      return [href('queues'), 'View queues'];
    case 'CODE_THROTTLED':
      return [href('throttles', throttle), 'View throttle'];
    case 'CODE_CIRCUIT_OPEN':
      return [href('throttles', throttle), 'View circuit breaker'];
    case 'CODE_NO_WORKER':
    case 'CODE_NO_WORKER_WITH_LABELS':
    case 'CODE_NO_WORKER_WITH_RELEASE':
    case 'CODE_WORKERS_DRAINING':
    case 'CODE_WORKERS_BUSY':
      return [href('workers'), 'View workers'];
    default:
      return undefined;
  }
}

export const Reasons = ({ reasons, queue }: { reasons: WaitReason[]; queue: string }) => (
  <ul class="reasons">
    {reasons.map((reason, at) => {
      // Later reasons are those of a child, which may be in another queue.
      const ofChild = reasons.slice(0, at).some(({ code }) => code === 'CODE_CHILDREN');
      const link = remedy(reason, ofChild ? undefined : queue);
      return (
        <li key={at}>
          {sentence(reason.text ?? '')}
          {link && link[0] !== location.hash && (
            <a class="spaced" href={link[0]}>
              {link[1]}
            </a>
          )}
          {reason.taskIds && (
            <small>
              Blocked by:
              {reason.taskIds.slice(0, 3).map((id) => (
                <a key={id} class="id spaced" href={taskHref(id)}>
                  {id}
                </a>
              ))}
            </small>
          )}
        </li>
      );
    })}
  </ul>
);
