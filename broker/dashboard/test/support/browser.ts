// Chromium, and a tab that fails its test on a script's error, a breach of the page's policy, or a request to elsewhere.
import assert from 'node:assert/strict';
import { join } from 'node:path';
import { after, type TestContext } from 'node:test';
import { AxeBuilder } from '@axe-core/playwright';
import type { Browser, BrowserContextOptions, Locator, Page } from 'playwright-core';
import { Broker, hangMs, until, type Setup } from './broker';
import { launch, settled } from './chromium';

let browser: Promise<Browser> | undefined;
after(async () => (await browser)?.close());

export async function startBroker(t: TestContext, setup?: Setup): Promise<Broker> {
  const broker = new Broker(setup);
  t.after(() => broker.close());
  return broker.start();
}

export class Tab {
  readonly dialog: Locator;
  /** The calls that the page has made: "GetStatus" and its request. */
  readonly calls: { method: string; request: Record<string, unknown> }[] = [];
  /** URL prefixes that the tab may request besides the dashboard's own. */
  readonly allowed: string[] = [];

  constructor(
    readonly page: Page,
    private readonly base: string,
  ) {
    this.dialog = page.getByRole('dialog');
  }

  /** The page's status may be some seconds old, so what follows must wait for what it expects. */
  async open(address: string): Promise<void> {
    if (!this.page.url().startsWith(this.base)) await this.page.goto(`${this.base}#/${address}`);
    else if (this.page.url() === `${this.base}#/${address}`) await this.page.reload();
    else {
      await this.page.evaluate(async (hash) => {
        // The page draws in a microtask, so it is done before a timer that is set after it has seen the change.
        const drawn = new Promise((resolve) =>
          addEventListener('hashchange', () => setTimeout(resolve), { once: true }),
        );
        location.hash = hash;
        await drawn;
      }, `#/${address}`);
    }
    await settled(this.page);
  }

  see(text: string | RegExp, within: Locator = this.page.locator('body')): Promise<void> {
    return within.getByText(text).filter({ visible: true }).first().waitFor();
  }

  region = (name: string) => this.page.getByRole('region', { name, exact: true });
  row = (text: string | RegExp) => this.page.locator('tbody tr').filter({ hasText: text });
  link = (name: string | RegExp, within: Locator = this.page.locator('body')) =>
    within.getByRole('link', { name, exact: true }).first();
  button = (name: string, within: Locator = this.page.getByRole('main')) =>
    within.getByRole('button', { name, exact: true }).first();

  async rows(count: number): Promise<void> {
    await until(`${count} rows`, async () => (await this.page.locator('tbody tr').count()) === count);
  }

  async fill(values: Record<string, string>, within: Locator = this.dialog): Promise<void> {
    for (const [label, value] of Object.entries(values)) {
      const field = within.getByLabel(label).first();
      if (await field.evaluate((element) => element instanceof HTMLSelectElement)) await field.selectOption(value);
      else await field.fill(value);
    }
  }

  /** Presses the main button of the open dialog, and waits until it is done. */
  async confirm(): Promise<void> {
    await this.dialog.locator('button.main').click();
    await this.page.locator('.toast, dialog [role=alert]').waitFor();
    assert.deepEqual(await this.page.locator('dialog [role=alert]').allTextContents(), []);
    await this.dialog.waitFor({ state: 'detached' });
  }

  async signIn(token: string): Promise<void> {
    await this.page.getByLabel('Token').fill(token);
    await Promise.all([this.page.waitForEvent('load'), this.button('Sign in').click()]);
    await this.page.getByRole('button', { name: 'Sign out' }).waitFor();
  }

  /** A headless tab is always visible, so the page is told otherwise. */
  setHidden(hidden: boolean): Promise<void> {
    return this.page.evaluate((value) => {
      Object.defineProperty(document, 'hidden', { value, configurable: true });
      document.dispatchEvent(new Event('visibilitychange'));
    }, hidden);
  }

  /** axe finds no violation, and nothing reaches beyond the screen. */
  async isUsable(): Promise<void> {
    // The page stands still while it is judged.
    await this.setHidden(true);
    const { violations } = await new AxeBuilder({ page: this.page })
      .setLegacyMode()
      .options({ resultTypes: ['violations'], preload: false })
      .analyze();
    const found = violations.flatMap(({ id, nodes }) =>
      nodes.map((node) => `${id}: ${node.html} ${node.failureSummary}`),
    );
    const tooWide = await this.page.evaluate(() =>
      [document.documentElement, ...document.querySelectorAll('.table, .card, .verdict, dialog')]
        .filter((element) => element.scrollWidth > element.clientWidth + 1)
        .map((element) => `too wide: ${element.tagName} ${element.className}`),
    );
    assert.deepEqual([...found, ...tooWide], [], `${this.page.url()}: ${[...found, ...tooWide].join('\n')}`);
    await this.setHidden(false);
  }
}

export async function openTab(t: TestContext, base: string, options: BrowserContextOptions = {}): Promise<Tab> {
  const context = await (
    await (browser ??= launch())
  ).newContext({ viewport: { width: 1280, height: 800 }, ...options });
  context.setDefaultTimeout(hangMs);
  const tab = new Tab(await context.newPage(), base);
  const faults: string[] = [];
  tab.page.on('pageerror', (error) => faults.push(error.stack ?? error.message));
  tab.page.on('console', (message) => {
    // Chromium may log the proxy's redirect to its login page, which proxy.test.ts provokes.
    if (/^Access to fetch at '[^']*\/login' \(redirected from/.test(message.text())) return;
    // A call that the broker refuses is logged so, and is no fault of the page.
    if (message.type() === 'error' && !message.text().startsWith('Failed to load resource'))
      faults.push(message.text());
  });
  tab.page.on('request', (request) => {
    if (tab.allowed.some((prefix) => request.url().startsWith(prefix))) return;
    const path = request.url().startsWith(base) ? request.url().slice(base.length) : undefined;
    const [, method] = /^penstock\.v1\.\w+\/(\w+)$/.exec(path ?? '') ?? [];
    // The request of a stream starts with an envelope.
    const body = request.postDataBuffer()?.subarray(method === 'StreamOutput' ? 5 : 0);
    if (method && method !== 'CreateBackup') tab.calls.push({ method, request: JSON.parse(body?.toString() ?? '{}') });
    if (!method && !/^(|app\.js|app\.css|icon\.svg|session)(#.*)?$/.test(path ?? '-')) faults.push(request.url());
  });
  t.after(async () => {
    await context.close();
    assert.deepEqual(faults, []);
  });
  return tab;
}

/** Checks usability on a phone and a desktop. SCREENSHOTS=DIRECTORY saves both views. */
export async function checkView(tab: Tab, name: string): Promise<void> {
  for (const [width, colorScheme] of [
    [360, 'dark'],
    [1280, 'light'],
  ] as const) {
    await tab.page.setViewportSize({ width, height: 800 });
    await tab.page.emulateMedia({ colorScheme });
    await tab.isUsable();
    const directory = process.env.SCREENSHOTS;
    if (directory) await tab.page.screenshot({ path: join(directory, `${name}-${width}.png`), fullPage: true });
  }
}
