// Runs a story twice: once with each action's button, and once with the command that its dialog shows.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Broker } from './broker';
import { openTab, startBroker, type Tab } from './browser';

interface Step {
  /** The row that has the button. Default: the first button of the page. */
  row?: string | RegExp;
  fill?: Record<string, string>;
  /** What the dialog must say before it can be confirmed. */
  says?: string | RegExp;
  /** What must be typed first. */
  typed?: string;
}

type Act = (verb: string, step?: Step) => Promise<void>;

export function bothWays(name: string, story: (broker: Broker, tab: Tab, act: Act) => Promise<void>): void {
  for (const way of ['button', 'line']) {
    test(`${name}, by the ${way}`, async (t) => {
      const broker = await startBroker(t, { options: ['--backup.dir', 'backups'] });
      const tab = await openTab(t, broker.url);
      await story(broker, tab, async (verb, { row, fill = {}, says, typed } = {}) => {
        await tab.button(verb, row ? tab.row(row) : undefined).click();
        await tab.fill(fill);
        if (says) await tab.see(says, tab.dialog);
        if (typed) {
          assert.ok(await tab.dialog.locator('button.main').isDisabled());
          await tab.fill({ 'To confirm': typed });
        }
        if (way === 'button') return tab.confirm();
        const line = (await tab.dialog.locator('code').textContent())!;
        await tab.button('Close', tab.dialog).click();
        await broker.paste(line.startsWith('penstock bulk') && fill.Rate ? `${line} --detach` : line);
        await tab.page.keyboard.press('r');
      });
    });
  }
}
