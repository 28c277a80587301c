import { useLayoutEffect } from 'preact/hooks';
import { call } from '../api/connect';
import type { ListTaskLogLinesResponse, Task } from '../gen/api';
import { Ansi } from '../parts/ansi';
import { Badge, Card } from '../parts/bits';
import { FollowingText } from '../parts/following_text';
import { Loading } from '../parts/loading';
import { useLoader } from '../state/load';
import { zone } from '../state/preferences';
import { useStore } from '../state/store';
import { moment } from '../text/format';

/** What a task's handlers logged. The broker keeps at most 64 KiB of it, which bounds this, too. */
export function Log({ task: { taskId, state, attempt } }: { task: Task }) {
  const running = state === 'TASK_STATE_RUNNING';
  const utc = useStore(zone) === 'utc';
  const loader = useLoader<ListTaskLogLinesResponse>(
    {
      async load({ signal, before }) {
        const afterPosition = before?.lastPosition;
        const news = await call('TaskService/ListTaskLogLines', { taskId, afterPosition }, signal);
        return { ...before, ...news, lines: [...(before?.lines ?? []), ...(news.lines ?? [])] };
      },
      // A blocked handler can run and suspend again between two polls of its task.
      every: running ? 1000 : state === 'TASK_STATE_BLOCKED' ? 5000 : undefined,
    },
    [taskId],
  );
  // An attempt may begin and end between two looks at the task.
  useLayoutEffect(() => loader.reload(), [state, attempt]);

  return (
    <Card title="Log" tools={running && <Badge tone="busy">live</Badge>}>
      <Loading of={loader.value}>
        {({ lines = [], truncated }) => (
          <>
            {lines.length === 0 ? (
              <p class="muted">No log output.</p>
            ) : (
              <FollowingText version={lines.length}>
                {lines.map(({ time, attempt, text }, at) => (
                  <span key={at}>
                    <span class="muted">
                      {time && moment(Date.parse(time), utc).slice(11)} #{attempt}
                    </span>
                    <Ansi text={`  ${text ?? ''}\n`} />
                  </span>
                ))}
              </FollowingText>
            )}
            {truncated && <small>The log was truncated at the limit of 64 KiB per task.</small>}
          </>
        )}
      </Loading>
    </Card>
  );
}
