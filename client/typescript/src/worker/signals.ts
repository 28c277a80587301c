import { performance } from '../timers';

type SignalListener = (signal: NodeJS.Signals) => void;

const signals = ['SIGTERM', 'SIGINT'] as const;
/** One Ctrl-C arrives twice under npm and npx, which forward what the terminal has already sent to the process group. */
const duplicateWindow = 500;

/** Calls `drain` at the first signal and `force` at later ones. Returns a function that removes the listeners. */
export function onShutdownSignals(drain: SignalListener, force: SignalListener): () => void {
  let first: { signal: NodeJS.Signals; time: number } | undefined;
  const listener: SignalListener = (signal) => {
    const time = performance.now();
    if (first === undefined) {
      first = { signal, time };
      drain(signal);
    } else if (signal !== first.signal || time - first.time > duplicateWindow) force(signal);
  };
  for (const signal of signals) process.on(signal, listener);
  return () => signals.forEach((signal) => process.off(signal, listener));
}
