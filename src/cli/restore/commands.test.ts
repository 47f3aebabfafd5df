import { expect, test } from 'vitest';
import { ownFlags } from './commands.ts';

test('a second plan for the same pods gets all flags that affected the first plan', () => {
  expect(ownFlags({ plan: true, latest: true, manifest: ['a.yaml'] })).toEqual([]);
  const shaped = { image: 'w:1', initialCluster: ['a=http://a:1'], dataDir: '/data/{member}', only: ['/a', '/b'], acceptUnsigned: true };
  expect(ownFlags({ ...shaped, bump: false }).join(' ')).toBe(
    '--image w:1 --data-dir /data/{member} --initial-cluster a=http://a:1 --no-bump --only /a --only /b --accept-unsigned',
  );
});
