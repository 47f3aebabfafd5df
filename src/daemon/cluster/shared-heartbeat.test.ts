import { expect, test } from 'vitest';
import { clusterStatus } from '../../../test/support/daemon-fakes.ts';
import { DAY_MS } from '../../util/units.ts';
import type { ClusterStatus } from './controller.ts';
import { withholdsHeartbeat } from './shared-heartbeat.ts';

const NOW = Date.parse('2026-11-22T12:00:00Z');
const healthy = clusterStatus(NOW);
const unlisted = { inventory: undefined, newest: undefined, newestComplete: undefined };
const lastError = { atMs: NOW, code: 'unreachable', message: 'down', hint: undefined };
const stale = clusterStatus(NOW - DAY_MS);
const standby: ClusterStatus = {
  ...stale,
  leadership: { role: 'standby', leader: 'cp-2' },
  inventory: { ...stale.inventory!, directories: stale.inventory!.stores.map(({ store }) => store) },
};

test.each<[string, boolean, Partial<ClusterStatus>]>([
  ['is healthy', false, {}],
  ['is not listed yet', false, unlisted],
  ['has failed before it was listed', true, { ...unlisted, lastError }],
  ['has failed', true, { lastError }],
  ['is overdue', true, stale],
  ['is backed up into the directory of another host', false, { ...standby, lastServedMs: NOW - 60_000 }],
  ['is overdue on the other host too', true, { ...standby, lastServedMs: NOW - DAY_MS }],
  ['has a partial backup', true, { newest: { ...healthy.newest!, id: 'z' } }],
  ['has a shortfall', true, { lastShortfall: { id: 'z', reasons: ['not signed'] } }],
  ['is not accepted', true, { unaccepted: { lineage: 'L', clusterId: '1' } }],
])('a cluster that %s stops the pings of the others with its URL: %s', (_, expected, part) => {
  expect(withholdsHeartbeat({ ...healthy, ...part }, NOW)).toBe(expected);
});
