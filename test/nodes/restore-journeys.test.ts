// @programs debian-root etcd-3.6 ip versitygw
/** Chains of restores, plans, recoveries, interruptions and rollbacks. docs/contributing/development.md says how to run other seeds. */
import { appendFileSync, mkdirSync } from 'node:fs';
import { join } from 'node:path';
import { beforeAll, test, vi } from 'vitest';
import { ensureBundleFiles } from '../../tools/package/bundle-files.ts';
import { runJourney } from '../support/journeys/driver.ts';
import { journeyOf, journeyText } from '../support/journeys/journey.ts';
import { createWorld } from '../support/journeys/world.ts';
import { startSite } from '../support/nodes/systemd/site.ts';

const SEEDS = (process.env['ETCD_WARDEN_JOURNEYS'] ?? '1,2').split(',').map(Number);
const TRANSCRIPTS = process.env['ETCD_WARDEN_TRANSCRIPTS'];
if (TRANSCRIPTS !== undefined) mkdirSync(TRANSCRIPTS, { recursive: true });

// Each journey has hosts of its own, and three of them keep two cores busy.
vi.setConfig({ maxConcurrency: 3 });
// Otherwise each of them would build the bundle.
beforeAll(async () => void (await ensureBundleFiles()));

test.concurrent.for(SEEDS.map((seed) => [seed, journeyText(journeyOf(seed))] as const))(
  'the printed commands of journey %i lead to one cluster with the chosen data (%s)',
  { timeout: 1_200_000 },
  async ([seed], { onTestFailed, onTestFinished }) => {
    const entries: string[] = [];
    function note(entry: string): void {
      entries.push(entry);
      if (TRANSCRIPTS !== undefined) appendFileSync(join(TRANSCRIPTS, `journey-${seed}.txt`), `${entry}\n\n`);
    }
    onTestFailed(({ task }) => {
      note(`FAILED: ${task.result?.errors?.[0]?.message}`);
      process.stderr.write(`${entries.join('\n\n')}\n`);
    });
    const site = await startSite();
    onTestFinished(() => site.stop());
    const journey = journeyOf(seed);
    await runJourney(await createWorld(site, await site.startS3(), journey, note), journey);
  },
);
