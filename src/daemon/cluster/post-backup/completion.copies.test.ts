import { expect, test } from 'vitest';
import { backupResult, clusterConfig, fakeContext, inventoryResult, settle } from '../../../../test/support/daemon-fakes.ts';
import { taskContextOf } from './context.ts';
import { CopyTask } from './completion.ts';
import { InventoryTask } from './inventory.ts';

/** Each inventory finds one missing copy less. The test ends the copy jobs. */
async function setUp() {
  let missing = 10;
  const fake = fakeContext(0, ({ kind }) =>
    kind === 'survey' ? inventoryResult(0, { stores: [{ store: 's3', newestVerifiedMs: 0, missing: missing-- }] }) : undefined,
  );
  const context = taskContextOf(fake.context, () => clusterConfig());
  const inventory = new InventoryTask(context, { relatedClusterId: () => undefined, uploaded: () => undefined, onCurrent: () => {} });
  await inventory.run();
  return { ...fake, copies: new CopyTask(context, inventory, { onWaitingEnded: () => {}, onOvertaken: () => {} }) };
}

test('no copy job starts after the earlier ones have used up the time', async () => {
  const { copies, clock, jobs } = await setUp();
  copies.limitTo(1_500);
  copies.start();
  for (let job = 0; job < 2; job += 1) {
    await clock.advance(1_000);
    jobs.started.at(-1)!.resolve([]);
  }
  await copies.running;
  expect(jobs.kinds()).toEqual(['survey', 'copy', 'survey', 'copy', 'survey']);
});

test('a slow store waits for the running copy, and gets new backups again if that fails', async () => {
  const { copies, jobs } = await setUp();
  copies.noteSlowStores(backupResult({ stores: [{ store: 's3', outcome: 'failed', error: { code: 'store-slow', message: 'slow' } }] }));
  copies.start();
  await settle();
  expect(copies.copying).toEqual({ id: 'x', to: ['s3'] });
  jobs.started.at(-1)!.resolve([{ id: 'x', to: 's3', outcome: 'failed' }]);
  await copies.running;
  expect([copies.copying, copies.slowStores]).toEqual([undefined, []]);
});
