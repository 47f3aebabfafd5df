import { expect, test } from 'vitest';
import { describeHolder } from './leased-key.ts';

test('a holder is described without its random suffixes', () => {
  const since = '2026-11-22T10:00:00.000Z';
  for (const holder of ['vm pid 123456 1dac37 896fe7', 'vm pid 123456 1dac37', 'vm pid 123456'])
    expect(describeHolder({ holder, purpose: 'backup of a', since })).toBe(`vm pid 123456 (backup of a) since ${since}`);
});
