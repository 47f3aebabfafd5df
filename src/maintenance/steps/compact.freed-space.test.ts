import { expect, test } from 'vitest';
import { clusterOf, MIB } from '../../../test/support/maintenance/planner.ts';
import { memberState } from '../../../test/support/maintenance/plans.ts';
import { freedSpaceOf, freedText } from './compact.ts';

const SENDING = { dbSize: 84 * MIB, dbSizeInUse: 84 * MIB, gauges: { ...memberState('m1').gauges!, snapshotStreams: 1 } };

test('a compaction during a backup reports what the other members freed, and names the member that will follow', () => {
  const using = (mib: number) =>
    clusterOf(3, { each: (number) => (number === 1 ? SENDING : { dbSize: 81 * MIB, dbSizeInUse: mib * MIB }) });
  const space = freedSpaceOf(using(81), using(69));
  expect(space).toEqual({ freed: 12 * MIB, pendingOn: ['m1'] });
  expect(freedText(space)).toMatch(/^freed 12.0 MiB .*on m1, the space becomes free when/);
});
