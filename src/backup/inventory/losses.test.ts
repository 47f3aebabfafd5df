import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import fc from 'fast-check';
import { expect, onTestFinished, test } from 'vitest';
import { keyOfManifest } from '../../../test/support/backups/backups.ts';
import { twoStores } from '../../../test/support/backups/two-stores.ts';
import { takeInventory } from './take-inventory.ts';

const MINUTE = 1 / 60;
const SHORTFALL = { code: 'files-incomplete', message: 'a file is missing' };

/** Runs as a Job does: each run backs up, prunes and lists. */
function open(keepLast: number) {
  const directory = mkdtempSync(join(tmpdir(), 'losses-'));
  onTestFinished(() => rmSync(directory, { recursive: true }));
  const setup = twoStores(directory, { disk: { keepLast }, bucket: { keepLast } });
  const { disk, bucket, cluster, context } = setup;
  const listLosses = async () => (await takeInventory([disk, bucket], cluster, context)).losses?.map(({ message }) => message);
  let afterPartial: string | undefined;
  async function run(hours: number, outcome: 'good' | 'partial' | 'shortfall') {
    const fields = { ...(afterPartial && { afterPartial }), ...(outcome === 'shortfall' && { warnings: [SHORTFALL] }) };
    const { id } = setup.backUp(hours, outcome === 'partial' ? [disk] : [disk, bucket], fields);
    afterPartial = outcome === 'partial' ? id : undefined;
    // Nothing is pruned while a store is away.
    if (outcome !== 'partial') await setup.prune();
    return listLosses();
  }
  return { ...setup, run, listLosses };
}

test('a backup that retention has removed is never reported as lost, whichever runs were retried', async () => {
  const runs = fc.array(fc.tuple(fc.constantFrom(MINUTE, 20 * MINUTE, 1), fc.constantFrom('good', 'partial', 'shortfall')), {
    minLength: 4,
    maxLength: 9,
  });
  const outage = ['good', 'partial', 'partial', 'partial', 'good'].map((outcome) => [MINUTE, outcome]);
  await fc.assert(
    fc.asyncProperty(fc.integer({ min: 1, max: 3 }), runs, async (keepLast, sequence) => {
      const { run } = open(keepLast);
      for (const [hours, outcome] of sequence) expect(await run(hours, outcome)).toEqual([]);
    }),
    { numRuns: 15, examples: [[2, outage]] },
  );
});

test('the good backup that retention keeps before retries with a shortfall is reported if it is lost', async () => {
  const { run, disk, manifests, listLosses } = open(2);
  await run(1, 'good');
  await run(1, 'shortfall');
  await run(MINUTE, 'shortfall');
  await run(MINUTE, 'shortfall');
  disk.objects.delete(keyOfManifest(manifests[0]!));
  expect(await listLosses()).toEqual([`store disk has lost backup ${manifests[0]!.id}`]);
});
