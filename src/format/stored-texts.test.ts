import { expect, test } from 'vitest';
import {
  backupLockPurpose,
  hasLoadBalancerWarning,
  isBackupLockPurpose,
  loadBalancerWarningPrefix,
  parseLegacyDisagreement,
} from './stored-texts.ts';

// The literals in this file are what released versions store. Do not reword them.

test('the lock of a backup has the purpose that released versions write and recognize', () => {
  expect(backupLockPurpose('main')).toBe('backup of main');
  expect(isBackupLockPurpose('backup of main')).toBe(true);
  expect(isBackupLockPurpose('proof of a backup of main')).toBe(false);
});

test('a snapshot through a load balancer is recognized in released manifests and in new ones', () => {
  const warned = (code: string, message: string): boolean => hasLoadBalancerWarning({ warnings: [{ code, message }] });
  expect(loadBalancerWarningPrefix('http://lb')).toBe('http://lb is a load balancer');
  expect(warned('second-rate-member', 'http://lb is a load balancer: the snapshot may come from another member than m2')).toBe(true);
  expect(warned('second-rate-member', `${loadBalancerWarningPrefix('http://lb')}, and any other text`)).toBe(true);
  expect(warned('second-rate-member', 'm2 lags 2000 raft entries behind')).toBe(false);
  expect(warned('cluster', 'http://lb is a load balancer')).toBe(false);
});

test('the disagreement that early releases recorded yields the members with different data', () => {
  const reason = 'm1 has other data than m3 at revisions 5 and 7; m4 has other data than m3 at revision 7; this file agrees with m3';
  expect(parseLegacyDisagreement(`members disagree, so one of them is corrupt: ${reason}`)).toEqual(['m1', 'm4']);
  expect(parseLegacyDisagreement(`members disagree, and no data has a majority: ${reason}`)).toBeUndefined();
});
