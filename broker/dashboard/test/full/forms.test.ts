// Focus, hints and validation errors in dialogs and in the search form.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { openTab, startBroker } from '../support/browser';

test('forms guide the user', async (t) => {
  const broker = await startBroker(t);
  const task = await broker.enqueue({ queue: 'mail', type: 't' });
  const tab = await openTab(t, broker.url);
  await tab.open('tasks');
  await tab.row(task).getByRole('checkbox').check();
  await tab.button('Delete selected').click();
  await tab.see('1 task will be deleted');
  assert.equal(await tab.dialog.locator(':focus').getAttribute('name'), 'confirmation');
  assert.equal(await tab.dialog.locator('label strong').textContent(), 'mail');
  assert.equal(await tab.dialog.getByLabel('Limit').getAttribute('placeholder'), 'No limit');

  const linesOfFlag = await tab.dialog.locator('.copyable code').evaluate((code) => {
    code.style.maxWidth = '3ch';
    return code.querySelector('.flag')?.getClientRects().length;
  });
  assert.equal(linesOfFlag, 1);
  await tab.button('Close', tab.dialog).click();

  await tab.fill({ Search: 'needle' }, tab.page.getByRole('search'));
  await tab.button('Search').click();
  await tab.see('only if the queue keeps input');

  await tab.open('schedules');
  await tab.button('Create schedule').click();
  await tab.fill({ Name: 's', Queue: 'mail', 'Task type': 't', Cron: '0 25 * * *' });
  await tab.see(/^Hour "25"/, tab.dialog.locator('.field:has([name=cron][aria-invalid=true])'));
  await tab.dialog.locator('button.main').click();
  await tab.see(/^Cron expression: hour "25"/, tab.dialog);
  await tab.fill({ Cron: '0 5 * * *' });
  await tab.see('Runs with this timing');
  assert.equal(await tab.dialog.locator('.field-error').count(), 0);
});
