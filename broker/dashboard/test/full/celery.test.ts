// Tasks that Celery itself has sent and run, in the dashboard and the CLI.
import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { resolve } from 'node:path';
import { test } from 'node:test';
import { promisify } from 'node:util';
import { Broker } from '../support/broker';
import { checkView, openTab } from '../support/browser';

const clutter = /4111-1111|content_type|unique key|^unique|checkpoint|of 100|Run timeout|per attempt|rejected/im;

test('tasks that failed in a Celery worker', async (t) => {
  const broker = new Broker({ rules: ['{who: [viewer], queues: ["*"], rights: [read]}'] });
  const viewerToken = broker.token('viewer');
  t.after(() => broker.close());
  await broker.start();
  const { stdout } = await promisify(execFile)(
    resolve('../../tests/features/celery/run'),
    ['5.7', 'failed_payments.py', `penstock://${new URL(broker.url).host}`],
    { env: { ...process.env, PENSTOCK_TOKEN: broker.rootToken, C_FORCE_ROOT: '1' } },
  );
  const celeryIds = JSON.parse(stdout.split('\n')[0]!) as Record<string, string>;
  await broker.has('celery', { dead: Object.keys(celeryIds).length });
  const signedIn = async (token: string) => {
    const tab = await openTab(t, broker.url);
    await tab.open('tasks');
    await tab.signIn(token);
    return tab;
  };
  const [tab, viewer] = [await signedIn(broker.rootToken), await signedIn(viewerToken)];
  const { tasks = [] } = await broker.call('TaskService/SearchTasks', { filter: { queue: 'celery' } });

  for (const [layout, celeryId] of Object.entries(celeryIds)) {
    await t.test(layout, async () => {
      const id = tasks.find(({ spec }) => spec?.tags?.[0] === celeryId)!.taskId!;
      const args = layout === 'protocol 1' ? 'raw message' : "('<b>card</b>',";
      await tab.open(`tasks/${id}`);
      await tab.see(args, tab.region('Celery task'));
      await tab.see("KeyError 'iban'", tab.region('Failure'));
      assert.equal(await tab.region('Failure').getByRole('heading').innerText(), 'Failed');
      const page = await tab.page.getByRole('main').innerText();
      assert.doesNotMatch(await tab.page.content(), /4111-1111/);
      assert.doesNotMatch(page, clutter);
      assert.equal(page.split(celeryId).length, 2);
      if (layout === 'chain' || layout === 'file') await checkView(tab, `celery-${layout}`);

      await viewer.open(`tasks/${id}`);
      await viewer.see('requires the read-payloads permission');
      assert.doesNotMatch(await viewer.page.getByRole('main').innerText(), clutter);

      for (const command of ['task get', 'dead show']) {
        const text = await broker.paste(`penstock ${command} ${id}`);
        assert.match(text, /^state +dead, failed$/m);
        assert.match(text, layout === 'protocol 1' ? /^args +hidden/m : /^args +\('<b>card<\/b>',/m);
        assert.doesNotMatch(text, clutter);
      }
      if (layout === 'chain') assert.match(await broker.paste(`penstock task get --payload ${id}`), /4111-1111/);
    });
  }

  await t.test('lists', async () => {
    await tab.open('tasks?queue=celery');
    await tab.rows(tasks.length);
    await tab.see("KeyError: 'iban'");
    assert.doesNotMatch(await tab.page.locator('tbody').innerHTML(), clutter);
    await checkView(tab, 'celery-list');
    await tab.open('dead');
    await tab.see('KeyError');
    assert.doesNotMatch(await tab.page.locator('tbody').innerHTML(), clutter);
    const list = await broker.paste('penstock task list --newest --queue celery');
    assert.match(list, /\('<b>card<\/b>',\) \{'cvc': '\*\*\*'\}/);
    assert.doesNotMatch(list, clutter);
  });
});
