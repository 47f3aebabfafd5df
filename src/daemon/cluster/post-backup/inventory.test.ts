import { expect, test } from 'vitest';
import { clusterConfig, fakeContext, inventoryResult, settle } from '../../../../test/support/daemon-fakes.ts';
import { WardenError } from '../../../errors.ts';
import { taskContextOf } from './context.ts';
import { InventoryTask } from './inventory.ts';

function setUp(relatedClusterId: () => string | undefined = () => undefined) {
  const fake = fakeContext(0);
  const context = taskContextOf(fake.context, () => clusterConfig());
  return { ...fake, inventory: new InventoryTask(context, { relatedClusterId, uploaded: () => undefined, onCurrent: () => {} }) };
}

test('an inventory is repeated if the running cluster was identified meanwhile', async () => {
  const cluster: { id?: string } = {};
  const { inventory, jobs } = setUp(() => cluster.id);
  const outcome = inventory.run();
  await settle();
  cluster.id = 'c2';
  jobs.started[0]!.resolve(inventoryResult(1_000));
  await settle();
  expect(inventory.stored.newest).toBeUndefined();
  expect(jobs.started[1]!.job.request).toEqual({ cluster: 'prod', clusterId: 'c2' });
  jobs.started[1]!.resolve(inventoryResult(2_000));
  expect([await outcome, inventory.stored.newest?.timeMs]).toEqual(['listed', 2_000]);
});

test.each([
  ['store-denied', true],
  ['interrupted', false],
] as const)('a job that fails with %s lets backups start; it is reported: %s', async (code, isReported) => {
  const { inventory, jobs, logged } = setUp();
  const outcome = inventory.run();
  await settle();
  jobs.started[0]!.reject(new WardenError(code, 'no'));
  expect([await outcome, inventory.isDue]).toEqual(['failed', false]);
  expect(inventory.stored.listingError?.code).toBe(isReported ? code : undefined);
  expect(logged('a post-backup task failed')).toBe(isReported);
});
