// The broker's time. Ages count from it, because the browser's clock may be anything.
import { Store, useStore } from './store';

let offset = Date.now() - performance.now();
const ticks = new Store(0);

setInterval(() => {
  if (!document.hidden) ticks.set(ticks.value + 1);
}, 1000);

export function setBrokerTime(milliseconds: number): void {
  offset = milliseconds - performance.now();
}

export const brokerNow = (): number => offset + performance.now();

/** The broker's time; the component is drawn again every second. */
export function useNow(): number {
  useStore(ticks);
  return brokerNow();
}
