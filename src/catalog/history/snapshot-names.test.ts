import { describe, expect, test } from 'vitest';
import { parseTimeInName } from './snapshot-names.ts';

const copied = new Date('2026-12-20T08:00:00.000Z');

function named(name: string, modified = copied): string | undefined {
  return parseTimeInName(name, modified)?.toISOString();
}

/** Returns the time in this host's time zone. */
function local(year: number, month: number, day: number, hour = 12, minute = 0, second = 0): string {
  return new Date(year, month - 1, day, hour, minute, second).toISOString();
}

describe('timestamps in snapshot names', () => {
  test.each([
    ['OpenShift', 'snapshot_2026-06-25_190035.db', local(2026, 6, 25, 19, 0, 35)],
    ['Bitnami', 'db-2026-06-25_19-05', local(2026, 6, 25, 19, 5)],
    ['kubespray', 'etcd-2026-06-25_19:00:35', local(2026, 6, 25, 19, 0, 35)],
    ['KubeKey', 'etcd-2026-06-25-19-00-35', local(2026, 6, 25, 19, 0, 35)],
    ['RKE', '2026-06-25T19:00:35Z_etcd.zip', '2026-06-25T19:00:35.000Z'],
    ['RKE in S3', 'c-8r4gg-rl-27cqn_2026-06-25T19%3A00%3A35%2B02%3A00.zip', '2026-06-25T17:00:35.000Z'],
    ['RKE2 and k3s', 'etcd-snapshot-node-10-1-1-5-1782414035.zip', '2026-06-25T19:00:35.000Z'],
    ['kops', '2026-06-25T19:00:35Z-000001', '2026-06-25T19:00:35.000Z'],
    ['etcd-operator', 'main_v41_2026-06-25-19:00:35', local(2026, 6, 25, 19, 0, 35)],
    ['Gardener', 'Full-00000000-00000009-1782414035.gz', '2026-06-25T19:00:35.000Z'],
    ['date +%F', 'etcd-2026-06-25.db', local(2026, 6, 25)],
    ['date +%Y%m%d', 'etcd-snapshot-20260625.db', local(2026, 6, 25)],
    ['date +%y%m%d', 'etcd-260625.db', local(2026, 6, 25)],
    ['date +%Y%m%d%H%M', 'snapshot_202606251900.db', local(2026, 6, 25, 19)],
    ['date +%Y%m%d%H%M%S', '20260625190035.db', local(2026, 6, 25, 19, 0, 35)],
    ['date +%Y%m%d-%H%M%S', 'etcd-20260625-190035.db', local(2026, 6, 25, 19, 0, 35)],
    ['date +%F-%H%M', 'etcd-2026-06-25-1905.db', local(2026, 6, 25, 19, 5)],
    ['date +%Y.%m.%d-%H.%M.%S', 'etcd.2026.06.25-19.00.35.db', local(2026, 6, 25, 19, 0, 35)],
    ['date -u +%Y%m%dT%H%M%SZ', 'etcd-20260625T190035Z.db', '2026-06-25T19:00:35.000Z'],
    ['date +%FT%T%z', 'etcd-2026-06-25T19:00:35+0530.db', '2026-06-25T13:30:35.000Z'],
    ['date +%F_%T_%Z', 'etcd-2026-06-25_19:00:35_CEST.db', '2026-06-25T17:00:35.000Z'],
    ['date +%s', 'etcd-1782414035.db', '2026-06-25T19:00:35.000Z'],
    ['date +%d-%m-%Y', 'etcd-25-06-2026.db', local(2026, 6, 25)],
    ['date +%m-%d-%Y', 'etcd-06-25-2026.db', local(2026, 6, 25)],
    ['date +%d%b%Y', 'etcd-25Jun2026.db', local(2026, 6, 25)],
    ['date', 'etcd-Thu Jun 25 19:00:35 UTC 2026.db', '2026-06-25T19:00:35.000Z'],
    ['a colon that a copy replaced', 'etcd-2026-06-25T19\u{f03a}00\u{f03a}35Z', '2026-06-25T19:00:35.000Z'],
  ])('are parsed for %s', (_, name, expected) => expect(named(name)).toBe(expected));

  test.each([
    'snapshot.db',
    'etcd-3.5.21.db',
    'latest',
    'node-10-11-12-13',
    'etcd-10.10.12.5.db',
    'etcd-1234567890.db',
    'etcd-2027-01-01.db',
    'etcd-2026-02-31.db',
    'etcd-05-06-2026.db',
  ])('%s has no unambiguous timestamp', (name) => expect(named(name)).toBeUndefined());

  test('the modification time shows whether a timestamp without a time zone is in UTC', () => {
    expect(named('snapshot_2026-06-25_190035.db', new Date('2026-06-25T19:00:41.000Z'))).toBe('2026-06-25T19:00:35.000Z');
  });
});
