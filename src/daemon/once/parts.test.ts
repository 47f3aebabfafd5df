import { expect, test } from 'vitest';
import type { ClusterConfig } from '../../config/types.ts';
import { WardenError } from '../../errors.ts';
import type { JobKind } from '../jobs/registry.ts';
import { exitCodeOf, JobResults, type Part, partsOf } from './parts.ts';

type Ended = Partial<Record<JobKind, unknown>>;

const cluster = { backup: { enabled: true }, maintenance: { enabled: true }, verify: { schedule: { cron: '0 3 * * *' } } } as ClusterConfig;
const complete = { id: 'new', revision: '7', storedBytes: 100, warnings: [], stores: [{ store: 'disk', outcome: 'stored' }] };
const partial = { ...complete, stores: [...complete.stores, { store: 'bucket', outcome: 'failed' }] };
const crash = new WardenError('job-crashed', 'the process was killed');

function refusedBy(rule: string, { noSpace = false } = {}): object {
  return { outcome: 'refused', actions: [], plan: { noSpace, refusals: [{ rule, message: 'no' }] } };
}

async function partsAfter(ended: Ended): Promise<Part[]> {
  const jobs = new JobResults();
  for (const [kind, result] of Object.entries({ backup: complete, ...ended })) await jobs.collect(kind as JobKind, Promise.resolve(result));
  return partsOf(cluster, jobs, {});
}

test.each<[string, number, Ended]>([
  ['maintenance that waits for its window', 0, { maintain: refusedBy('outside-window') }],
  ['a partial backup that a copy completed', 0, { backup: partial, copy: [{ id: 'new', to: 'bucket', outcome: 'copied' }] }],
  ['a backup that was pruned during its verification', 0, { verify: [{ outcome: 'inconclusive' }] }],
  ['a failed backup, whatever else failed', 11, { backup: new WardenError('locked', 'busy'), maintain: crash }],
  ['a backup with a shortfall', 3, { backup: { ...complete, warnings: [{ code: 'not-signed', message: 'no key' }] } }],
  ['a partial backup', 3, { backup: partial, copy: [{ id: 'old', to: 'bucket', outcome: 'copied' }] }],
  ['a suspect backup', 13, { backup: { ...partial, suspect: 'the hashes differ' } }],
  ['a member that is down', 16, { maintain: refusedBy('member-down'), prune: crash }],
  ['any refusal under NOSPACE', 16, { maintain: refusedBy('nothing-to-gain', { noSpace: true }) }],
  ['a round without the lock', 16, { maintain: new WardenError('locked', 'busy') }],
  ['a failed step', 16, { maintain: { outcome: 'failed', failure: { message: 'the member exited' } } }],
  ['a damaged copy', 17, { verify: [{ outcome: 'failed' }] }],
  ['damaged host files', 17, { verify: [{ outcome: 'ok', files: { outcome: 'failed' } }] }],
  ['an unreadable copy', 17, { verify: [{ outcome: 'inconclusive', code: 'store-unavailable' }] }],
  ['a crashed verification', 17, { verify: crash }],
  ['a failed copy', 18, { copy: [{ outcome: 'failed', error: { message: 'access denied' } }] }],
  ['a store that cannot be listed', 18, { survey: { stores: [{ error: { message: 'access denied' } }] } }],
  ['a backup that cannot be removed', 19, { prune: { skipped: [], lines: [{ outcome: 'failed' }] } }],
])('after %s, the exit code is %i', async (_, exitCode, ended) => {
  expect(exitCodeOf(await partsAfter(ended))).toBe(exitCode);
});

test('a backup of another history fails the run until an operator accepts it', async () => {
  expect(exitCodeOf(await partsAfter({ backup: { ...complete, unaccepted: { lineage: 'other', message: '', remedy: '' } } }))).toBe(14);
});

test('the failed backup of one cluster outranks the failed maintenance of another', async () => {
  expect(exitCodeOf([...(await partsAfter({ maintain: crash })), ...(await partsAfter({ backup: partial }))])).toBe(3);
});

test('a refusal under NOSPACE says how to go on', async () => {
  const refusals = [{ rule: 'compaction-off', message: 'the history is kept', hint: 'raise the quota' }];
  const parts = await partsAfter({ maintain: { outcome: 'refused', actions: [], plan: { noSpace: true, refusals } } });
  expect(parts.find(({ part }) => part === 'maintenance')?.messages).toEqual(['the history is kept (compaction-off); raise the quota']);
});
