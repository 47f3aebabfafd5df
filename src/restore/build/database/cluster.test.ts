import { expect, test } from 'vitest';
import type { Backup } from '../../../catalog/types.ts';
import type { Proof } from '../../../format/types.ts';
import { isConfirmed } from './cluster.ts';

test('a backup is confirmed by a member that did not send it', () => {
  const backup = { manifest: { member: { name: 'm1' } } } as Backup;
  const by = (...members: string[]): Proof => ({ revision: '1', compactRevision: '-1', hash: 0, members });
  expect([undefined, by('m1'), by('m2'), by('m1', 'm2')].map((proof) => isConfirmed({ backup, proof }))).toEqual([
    false,
    false,
    true,
    true,
  ]);
});
