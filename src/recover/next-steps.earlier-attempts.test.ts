import { expect, test } from 'vitest';
import { joinRun, rebuildRun } from '../../test/support/recovery-facts.ts';
import { attemptFiles } from '../../test/support/restore/attempt-files.ts';
import { finishedRebuildOf, rerunWarnings, waysFurtherBack } from './next-steps.ts';
import type { JoinJournal, RebuildJournal } from './journal.ts';

test('only data that a cluster has used and that was replaced is offered, the oldest first', async () => {
  const files = attemptFiles();
  files.data('etcd.replaced-20260101T010000Z', 'a1');
  const original = files.data('etcd.before-restore-20270101T010000Z', 'a1');
  files.data('etcd.before-restore-20270101T020000Z', 'b2', { hasRun: false });
  const restored = files.data('etcd.before-restore-20270101T030000Z', 'b2');
  files.record('etcd', 'b2');
  files.data('etcd.rolled-back-20270101T040000Z', 'c3');
  expect(waysFurtherBack(await files.read(), undefined)).toEqual([
    `to go back to the original data, as it was on 2027-01-01 01:00 UTC, run \`etcd-warden recover --from-data-dir ${original}\``,
    `to go back to the restored data, as it was on 2027-01-01 03:00 UTC, run \`etcd-warden recover --from-data-dir ${restored}\``,
  ]);
});

test('the data of another etcd on this host is not offered', async () => {
  const files = attemptFiles();
  files.data('etcd.events.before-restore-20270101T010000Z', 'a1');
  expect(waysFurtherBack(await files.read(), undefined)).toEqual([]);
});

test('a host that had joined leaves the next recovery to the first host', async () => {
  const files = attemptFiles();
  files.data('etcd.replaced-20270101T010000Z', 'a1');
  const journal = joinRun({ state: 'undone' }) as JoinJournal;
  expect(waysFurtherBack(await files.read(), journal)).toEqual([expect.stringContaining(`prints on ${journal.joining.host}`)]);
});

test.each([
  ['the same command', 'b2', '--latest', 1],
  ['another source', 'b2', '--revision 7', 0],
  ['the same command after a restore', 'e5', '--latest', 0],
])('%s on cluster %s with %s gets %i warning that the first run has finished', (_, clusterId, named, count) => {
  const run = rebuildRun({ state: 'finished', successor: 'b2' });
  const journal = { ...run, stamp: '20270101T010000Z', rebuild: { ...run.rebuild, named: '--latest' } } as RebuildJournal;
  const finished = finishedRebuildOf(journal, { identity: { clusterId, memberId: '1' } });
  expect(rerunWarnings(finished, { named })).toHaveLength(count);
});
