import { expect, test } from 'vitest';
import { fileToDamage } from '../../test/support/database/bolt-damage.ts';
import { boltFile } from '../../test/support/database/bolt-file.ts';
import { checkAndRead, corruptFile } from '../../test/support/database/bolt-fuzz.ts';
import { seeded } from '../../test/support/random.ts';

// test/integration/boltdb/fuzz.test.ts runs longer, on files written by bbolt and etcd.
test.each([
  ['with a freelist', fileToDamage()],
  [
    'big-endian',
    boltFile(
      { key: Array.from({ length: 120 }, (_, i) => [`k${1000 + i}`, 'v'.repeat(i)] as const), meta: [['a', 'b']] },
      { bigEndian: true },
    ),
  ],
])(
  'modified, truncated and mixed files (%s) are reported as damaged, or contain as many entries as before',
  async (_, { bytes, pageSize }) => {
    const random = seeded(9);
    const intact = await checkAndRead(bytes);
    expect(intact.code).toBeUndefined();
    const outcomes: Record<string, number> = {};
    for (let round = 0; round < 50; round += 1) {
      const outcome = await checkAndRead(corruptFile(bytes, pageSize, random));
      // Bytes of values, of keys that stay in order and of free pages carry no checksum.
      if (outcome.code === undefined) expect(outcome, `round ${round}`).toEqual(intact);
      outcomes[outcome.code ?? 'intact'] = (outcomes[outcome.code ?? 'intact'] ?? 0) + 1;
    }
    expect(outcomes['bolt-damaged']).toBeGreaterThan(20);
  },
);
