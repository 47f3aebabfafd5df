import { expect, test } from 'vitest';
import { sampleSuccession } from '../../../../test/support/backups/successions.ts';
import type { Succession } from '../../../format/succession.ts';
import { undoneWithNewerData } from './evidence.ts';

const inForce = sampleSuccession({ predecessor: 'old', successor: 'new', source: { kind: 'disk', revision: '20' } });
const undone = { ...inForce, withdrawn: true } as const;

test.each<[string, Succession, bigint, bigint, boolean]>([
  ['counts if it was undone, and only it has the last writes', undone, 10n, 10n, true],
  ['does not count while it is in force', inForce, 10n, 10n, false],
  ['does not count once the old cluster has backed up those writes', undone, 20n, 10n, false],
  ['does not count if the kept data reaches as far', undone, 10n, 20n, false],
  ['counts if its source was a database file', { ...undone, source: { ...undone.source, kind: 'file' } }, 10n, 10n, true],
  ['does not count if its source was a backup', { ...undone, source: { ...undone.source, backup: 'b' } }, 10n, 10n, false],
])('the data of a recovery %s', (_, record, revision, kept, counts) => {
  expect(undoneWithNewerData([record], [{ clusterId: 'old', revision }], kept)).toEqual(counts ? [record] : []);
});
