import { expect, test } from 'vitest';
import { GENERATION_ONE, sampleAcceptance, sampleRestore } from '../../../test/support/backups/manifests.ts';
import { sampleSuccession } from '../../../test/support/backups/successions.ts';
import { IMPORTED_GENERATION } from '../../format/ids.ts';
import { decodeFact, type NewFact, storedFieldsOf } from './facts.ts';

const backup = '20261122T100000123Z-k3f9qa';
const ofGeneration = { lineage: GENERATION_ONE, clusterId: 'b' };
const ofCluster = { lineage: IMPORTED_GENERATION, clusterId: 'b' };

test.each([
  ['acceptance', { ...ofGeneration, kind: 'accept', backup, reason: 'moved' }],
  ['advance-acceptance', { ...ofCluster, kind: 'restore', reason: 'rebuilt' }],
  ['advance-acceptance', { ...ofCluster, kind: 'restore', backup, reason: 'rebuilt' }],
  ['restore', { ...ofGeneration, kind: 'restore', restore: sampleRestore({ clusterId: 'b' }) }],
  ['restore-without-record', { ...ofCluster, kind: 'restore' }],
  ['succession', { ...ofCluster, kind: 'succession', succession: sampleSuccession() }],
  ['clone', { ...ofGeneration, kind: 'clone', backup }],
  ['release', { ...ofGeneration, kind: 'release', reason: `with ${backup}` }],
  ['dismissal', { ...ofGeneration, kind: 'ended' }],
] as const)('a stored %s is recognized, and is written with the same fields', (kind, stored) => {
  const fact = decodeFact(sampleAcceptance(stored));
  expect(fact.kind).toBe(kind);
  expect(storedFieldsOf(fact as NewFact)).toStrictEqual(stored);
});

test('a succession whose record has a newer schema still names the successor', () => {
  const fact = decodeFact(sampleAcceptance({ ...ofCluster, kind: 'succession' }));
  expect(fact).toMatchObject({ kind: 'succession-without-record', clusterId: 'b' });
});
