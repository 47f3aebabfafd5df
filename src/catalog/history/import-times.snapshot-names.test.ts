import { describe, expect, test } from 'vitest';
import { parseTimeInName } from './import-times.ts';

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
    ['k0s', 'k0s_backup_2026-12-02T19_51_57_000Z.tar.gz', '2026-12-02T19:51:57.000Z'],
    ['toISOString with dashes', 'etcd-2026-06-25T19-00-35-123Z.db', '2026-06-25T19:00:35.000Z'],
    ['microseconds and an offset with underscores', 'etcd_2026-06-25T19_00_35_123456+05_30.db', '2026-06-25T13:30:35.000Z'],
    ['milliseconds before a zone name', 'etcd_2026-06-25_19_00_35_123_CEST.db', '2026-06-25T17:00:35.000Z'],
    ['a counter after the time', 'etcd_2026-06-25_19_00_35_001.db', local(2026, 6, 25, 19, 0, 35)],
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
    ['date in en_US', 'etcd-Thu Jun 25 07:00:35 PM UTC 2026.db', '2026-06-25T19:00:35.000Z'],
    ['date in en_GB', 'etcd-Thu 25 Jun 20:00:35 BST 2026.db', '2026-06-25T19:00:35.000Z'],
    ['date in de_DE', 'etcd-Do 5. Mär 20:00:35 CET 2026.db', '2026-03-05T19:00:35.000Z'],
    ['date in a zone without a name', 'etcd-Thu Jun 25 22:00:35 +03 2026', '2026-06-25T19:00:35.000Z'],
    ['date in a zone with an ambiguous name', 'etcd-Thu Jun 25 19:00:35 CST 2026', local(2026, 6, 25, 19, 0, 35)],
    ['date -R', 'etcd-Thu, 25 Jun 2026 12:00:35 -0700.db', '2026-06-25T19:00:35.000Z'],
    ['date +%F_%I-%M-%S_%p', 'etcd-2026-06-25_07-00-35_PM.db', local(2026, 6, 25, 19, 0, 35)],
    ['midnight in 12 hours', 'etcd-2026-06-25_12:05AM.db', local(2026, 6, 25, 0, 5)],
    ['date +%F_%Hh%Mm%Ss', 'etcd-2026-06-25_19h00m35s.db', local(2026, 6, 25, 19, 0, 35)],
    ['date +%b-%d-%Y_%H%M', 'etcd-Jun-25-2026_1905.db', local(2026, 6, 25, 19, 5)],
    ['date +%b%d%Y', 'etcd-Jun252026.db', local(2026, 6, 25)],
    ['date +%Y-%b-%d after a number', 'node1-2026-Jun-25.db', local(2026, 6, 25)],
    ['date +%d-%b-%y', 'etcd-25-Jun-26.db', local(2026, 6, 25)],
    ['date +%d-%B-%Y in French', 'etcd-25-février-2026.db', local(2026, 2, 25)],
    ['date +%m-%d-%y', 'etcd-06-25-26.db', local(2026, 6, 25)],
    ['date +%-d.%-m.%Y', 'etcd-25.6.2026_9:05.db', local(2026, 6, 25, 9, 5)],
    ['date +%Y-%-m-%-d', 'etcd-2026-6-5.db', local(2026, 6, 5)],
    ['date +%Y-%m%d-%H%M', 'etcd-2026-0625-1905.db', local(2026, 6, 25, 19, 5)],
    ['date +%H%M%S_%Y%m%d', 'etcd-190035_20260625.db', local(2026, 6, 25, 19, 0, 35)],
    ['date +%T_%d-%m-%Y', 'etcd1-19:00:35_25-06-2026.db', local(2026, 6, 25, 19, 0, 35)],
    ['date +%Y%m%d%H%M%S%3N', '20260625190035123.db', local(2026, 6, 25, 19, 0, 35)],
    ['date +%s%N', 'etcd-1782414035123456789.db', '2026-06-25T19:00:35.123Z'],
    ['a Chinese date', 'etcd-2026年06月25日19时00分35秒.db', local(2026, 6, 25, 19, 0, 35)],
    ['a counter after the time', 'etcd-20260625-190035-01.db', local(2026, 6, 25, 19, 0, 35)],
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
    'etcd-25-06-26.db',
    'ip-10-11-12-20.db',
    'etcd-10.11.20.5.db',
    'etcd-01-main-20.db',
  ])('%s has no unambiguous timestamp', (name) => expect(named(name)).toBeUndefined());

  test('the day on which the file was written settles the order of the numbers', () => {
    for (const name of ['etcd-05-06-2026_1900.db', 'etcd-05-06-26_1900.db', 'etcd-050626_1900.db'])
      expect(named(name, new Date('2026-06-05T19:00:09.000Z')), name).toBe('2026-06-05T19:00:00.000Z');
  });

  test('the modification time shows whether a timestamp without a time zone is in UTC', () => {
    expect(named('snapshot_2026-06-25_190035.db', new Date('2026-06-25T19:00:41.000Z'))).toBe('2026-06-25T19:00:35.000Z');
  });
});
