import { expect, test } from 'vitest';
import type { Backup } from '../types.ts';
import type { GenerationFact } from './facts.ts';
import type { Generation } from './types.ts';
import { unseenBackupsOf } from './unseen-backups.ts';

const HOUR_MS = 3_600_000;
const at = (hour: number): string => new Date(hour * HOUR_MS).toISOString();

/** Each cluster has one generation, with the same name. */
function backup(hour: number, clusterId: string, revision: string): Backup {
  return { id: `b${hour}`, timeMs: hour * HOUR_MS, generationId: clusterId, manifest: { clusterId, revision } } as Backup;
}

const [seen, late, first] = [backup(1, 'old', '10'), backup(3, 'old', '20'), backup(4, 'new', '5')];
const generations = [
  { id: 'old', state: 'ended' },
  { id: 'new', state: 'active' },
] as Generation[];
const accepted = { kind: 'advance-acceptance', clusterId: 'new', time: at(2), reason: 'rebuilt', backup: seen.id } as const;
const acceptedAgain = { ...accepted, kind: 'acceptance', generationId: 'new', time: at(0), backup: first.id } as const;
const restored = { kind: 'restore-without-record', clusterId: 'copy', sourceGenerationId: 'old', time: at(5) } as const;

test.each<[string, Backup[], GenerationFact[], Backup[]]>([
  ['is unseen', [seen, late, first], [accepted], [late]],
  ['stays unseen after a restore whose cluster never runs', [seen, late, first], [accepted, restored], [late]],
  ['does not count without a new write', [seen, backup(3, 'old', '10'), first], [accepted], []],
  ['is covered by a second acceptance, whatever its clock says', [seen, late, first], [acceptedAgain, accepted], []],
  ['is covered by an acceptance of 1.6.0', [seen, late, first], [{ ...accepted, backup: undefined }], []],
])('a backup of the old cluster after an acceptance %s', (_, backups, facts, expected) => {
  expect(unseenBackupsOf({ backups, facts, generations })).toEqual(expected);
});
