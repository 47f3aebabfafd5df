import fc from 'fast-check';
import { expect, test } from 'vitest';
import { containsBytes } from './open-data.ts';

test('property: bytes are found wherever the blocks end', async () => {
  const text = fc.string({ unit: fc.constantFrom('a', 'b'), maxLength: 6 });
  await fc.assert(
    fc.asyncProperty(fc.array(text), async (blocks) => {
      const found = await containsBytes(ReadableStream.from(blocks.map((block) => Buffer.from(block))), Buffer.from('abba'));
      expect(found).toBe(blocks.join('').includes('abba'));
    }),
    { seed: 20_270_105 },
  );
});
