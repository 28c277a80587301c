import { chromium, type Page } from 'playwright-core';
import { hangMs } from './broker';

export const launch = () =>
  chromium.launch({
    executablePath: '/usr/bin/chromium',
    timeout: hangMs,
    // No name resolves, so neither the page nor the browser reaches anything but the test's own servers.
    args: [
      '--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1, EXCLUDE 127.0.0.2',
      '--no-proxy-server',
      '--disable-gpu',
    ],
  });

/** The page has its title, and nothing in it is loading. */
export async function settled(page: Page): Promise<void> {
  await page.locator('main:has(h1):not(:has(.waiting))').waitFor();
}
