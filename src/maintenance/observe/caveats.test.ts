import { expect, test } from 'vitest';
import { memberState } from '../../../test/support/maintenance/plans.ts';
import { caveatsOf, caveatTexts } from './caveats.ts';

const ASSUMED = { quota: { bytes: 2 * 1024 ** 3, source: 'default' }, gaugesError: 'connection refused' } as const;

test('an assumed quota is named for the members that respond, with the way to give it', () => {
  const members = [memberState('m1'), memberState('m2', ASSUMED), memberState('m3', { ...ASSUMED, reachable: false })];
  expect(caveatTexts(caveatsOf(members, undefined))).toEqual([
    "the quota of m2 is assumed to be etcd's default of 2.00 GiB, because etcd does not report it: set maintenance.quota (--quota) to the value of --quota-backend-bytes",
  ]);
});

test.each(['status', 'metrics', 'configured'] as const)('a quota with the source %s needs no caveat', (source) => {
  const member = memberState('m1', { quota: { bytes: 1024, source }, gaugesError: 'connection refused' });
  expect(caveatTexts(caveatsOf([member], undefined))).toEqual([]);
});

test('a metrics URL that does not work is reported once for each error', () => {
  const members = [memberState('m1'), ...['m2', 'm3'].map((name) => memberState(name, { gaugesError: 'connection refused' }))];
  expect(caveatTexts(caveatsOf(members, 'http://{host}:2381'))).toEqual([
    'maintenance.metricsUrl (http://{host}:2381) does not work for m2, m3: connection refused',
  ]);
});
