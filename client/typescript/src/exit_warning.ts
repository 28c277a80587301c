// A pending enqueue keeps the process alive, but `process.exit()` does not wait. That loss must not be silent.
import { PenstockError } from './errors';

const pending = new Set<object>();
let listening = false;

/** Records whether an enqueue stream has unconfirmed tasks. */
export function setPending(stream: object, isPending: boolean): void {
  if (isPending) pending.add(stream);
  else pending.delete(stream);
  if (listening) return;
  listening = true;
  process.on('exit', () => {
    if (pending.size === 0) return;
    console.error(
      'penstock: the process exited with unconfirmed enqueues, which may be lost; await them before exiting',
    );
  });
}

/** Throws in an 'exit' listener, where no I/O completes. It also logs, because nothing reports a rejection then. */
export function checkNotExiting(): void {
  if (!(process as { _exiting?: boolean })._exiting) return;
  const message = "a task cannot be enqueued in an 'exit' listener; use 'beforeExit' or a signal handler";
  console.error(`penstock: ${message}`);
  throw new PenstockError('FAILED_PRECONDITION', message);
}
