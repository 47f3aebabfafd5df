import { expect, test } from 'vitest';
import { configMapValue } from '../../../test/support/kubernetes/kubernetes.ts';
import type { DiffSide, SideKey } from '../../inspect/diff.ts';
import { locate, resolveRanges } from '../../inspect/objects/locate.ts';
import { isInRange } from '../../inspect/range.ts';
import type { Invocation } from '../command.ts';
import { targetOf } from './objects.ts';

const { signal } = new AbortController();
const [A, B] = ['/tenant-a/configmaps/shop/x', '/tenant-b/configmaps/shop/x'];
const target = (options: object, ...args: string[]) =>
  targetOf({ options: { namespace: 'shop', ...options } } as unknown as Invocation, args);

function sideOf(...keys: readonly string[]): DiffSide {
  return {
    async *keys(range) {
      for (const key of keys.map((each) => Buffer.from(each)))
        if (isInRange(key, range)) yield { key, value: async () => configMapValue('shop', 'x', {}) } as unknown as SideKey;
    },
  };
}

test.each([
  [{}, [], [A, B]],
  [{}, ['cm/x'], [A, B]],
  [{ etcdPrefix: 'tenant-b/' }, ['cm'], [B]],
])('a comparison with %j %j covers a tenant that only one side has', async (options, args, covered) => {
  const sides = [sideOf(A, B), sideOf(A)].map((keys) => ({ keys, name: 'side' }));
  const { ranges } = await resolveRanges(target(options, ...args), sides, signal);
  expect([A, B].filter((key) => ranges.some((range) => isInRange(Buffer.from(key), range)))).toEqual(covered);
});

test('a single object is not taken from the first of several tenants', async () => {
  await expect(locate(target({}, 'cm/x'), sideOf(A, B), 'latest', signal)).rejects.toMatchObject({
    code: 'usage',
    hint: 'choose one: add --etcd-prefix /tenant-a',
  });
  expect(String((await locate(target({ etcdPrefix: '/tenant-b' }, 'cm/x'), sideOf(A, B), 'latest', signal)).key)).toBe(B);
});
