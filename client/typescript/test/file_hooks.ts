// The hooks of a test file. If a filter selects none of its tests, node:test runs `after` without waiting for `before`.
import * as hooks from 'node:test';

const setups: Promise<unknown>[] = [];

export function before(setUp: () => Promise<unknown>, options?: hooks.HookOptions): void {
  hooks.before(() => {
    const setup = setUp();
    setups.push(setup);
    return setup;
  }, options);
}

export function after(tearDown: () => unknown): void {
  hooks.after(async () => {
    await Promise.allSettled(setups);
    await tearDown();
  });
}
