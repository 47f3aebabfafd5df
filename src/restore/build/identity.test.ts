import { describe, expect, test } from 'vitest';
import { deriveToken, extendGivenToken, formatInitialCluster, newCluster, parseInitialCluster } from './identity.ts';
import type { Content } from './types.ts';

const FULL_CONTENT: Content = { revision: undefined, only: [], without: [], defragmented: false, bump: 'auto' };
const THREE = 'm1=http://10.0.0.1:2380,m2=http://10.0.0.2:2380,m3=http://10.0.0.3:2380';

describe('the initial cluster', () => {
  test('is parsed as etcd parses it, regardless of order and whitespace', () => {
    const members = parseInitialCluster(' b=https://[2001:db8::2]:2380 , a=https://a.example:2380,a=https://10.0.0.1:2380');
    expect(Object.fromEntries(members)).toEqual({
      b: ['https://[2001:db8::2]:2380'],
      a: ['https://10.0.0.1:2380', 'https://a.example:2380'],
    });
    expect(formatInitialCluster(members)).toBe('a=https://10.0.0.1:2380,a=https://a.example:2380,b=https://[2001:db8::2]:2380');
  });

  test('has its schemes converted to lower case as in etcd, and its hosts left unchanged', () => {
    expect(formatInitialCluster(parseInitialCluster('a=HTTPS://Etcd-1.Example:2380,b=http://[2001:DB8::1]:2380'))).toBe(
      'a=https://Etcd-1.Example:2380,b=http://[2001:DB8::1]:2380',
    );
  });

  test('may contain the line breaks, trailing commas and duplicates that templates produce', () => {
    const plain = parseInitialCluster('m1=http://a:2380,m2=http://b:2380');
    for (const text of [
      'm1=http://a:2380,m2=http://b:2380,',
      ' m1=http://a:2380, m2=http://b:2380 ,\n',
      'm1=http://a:2380\r\nm2=http://b:2380\r\n',
      'm1=http://a:2380,m2=http://b:2380,m1=http://a:2380',
    ])
      expect(parseInitialCluster(text)).toEqual(plain);
  });

  test.each([
    ['m1', /is not NAME=URL/],
    ['=http://a:2380', /is not NAME=URL/],
    ['', /is not NAME=URL/],
    ['m1=10.0.0.1:2380', /not a valid peer URL for member m1/],
    ['m1=http://a', /not a valid peer URL/],
    ['m1=http://a:0', /not a valid peer URL/],
    ['m1=http://a:70000', /not a valid peer URL/],
    ['m1=http://a:2380/', /not a valid peer URL/],
    ['m1=unix://a:2380', /not a valid peer URL/],
    ['m\u001b3=http://a:2380', /contains control characters/],
    // etcd rejects or normalizes these URLs, and it computes the IDs from the normalized form.
    ['m1=http://a|b:2380', /not a valid peer URL/],
    ['m1=http://münchen.example:2380', /not a valid peer URL/],
    ['m1=http://m%31.example:2380', /not a valid peer URL/],
    ['m1=http://2001:db8::1:2380', /not a valid peer URL/],
    ['m1=http://a:2380,m2=http://a:2380', /m1 and m2 have the same peer URL/],
    ['m1=http://a:2380,m1=HTTP://a:2380', /m1 has the peer URL .* twice/],
  ])('refuses %j', (text, message) => {
    expect(() => parseInitialCluster(text)).toThrow(expect.objectContaining({ code: 'usage', message: expect.stringMatching(message) }));
  });
});

describe('the token', () => {
  const tokenFor = (part: Partial<Parameters<typeof deriveToken>[0]> = {}): string =>
    deriveToken({ identity: 'id', initialCluster: parseInitialCluster(THREE), attempt: 1, content: FULL_CONTENT, ...part });

  test('is the same on every host, regardless of the order of the members', () => {
    expect(tokenFor({ initialCluster: parseInitialCluster(THREE.split(',').toReversed().join(',')) })).toBe(tokenFor());
  });

  test('differs for every backup, set of members, attempt and content', () => {
    const tokens = [
      tokenFor(),
      tokenFor({ identity: 'other' }),
      tokenFor({ attempt: 2 }),
      tokenFor({ initialCluster: parseInitialCluster('m1=http://10.0.0.1:2380') }),
      tokenFor({ content: { ...FULL_CONTENT, bump: 'none' } }),
      tokenFor({ content: { ...FULL_CONTENT, bump: { by: 5n } } }),
      tokenFor({ content: { ...FULL_CONTENT, revision: 7n } }),
      tokenFor({ content: { ...FULL_CONTENT, leaderKeys: 'omit' } }),
      tokenFor({ content: { ...FULL_CONTENT, only: [Buffer.from('a')] } }),
      tokenFor({ content: { ...FULL_CONTENT, without: [Buffer.from('a')] } }),
    ];
    expect(new Set(tokens).size).toBe(tokens.length);
  });

  test('names a default bump, unless release 1.10.0 is certain to make it too', () => {
    const explicit = { ...FULL_CONTENT, bump: { by: 1_000_000_000n } };
    for (const kubernetes of [false, undefined]) expect(tokenFor({ kubernetes })).toBe(tokenFor({ content: explicit }));
    expect(tokenFor({ kubernetes: true })).not.toBe(tokenFor({ content: explicit }));
    const only = [Buffer.from('/app/')];
    expect(tokenFor({ kubernetes: true, content: { ...FULL_CONTENT, only } })).toBe(tokenFor({ content: { ...explicit, only } }));
  });

  test('of the operator gets a suffix only where the members could otherwise differ', () => {
    const given = (part: Partial<Parameters<typeof deriveToken>[0]>): string =>
      extendGivenToken('mine', { identity: 'id', initialCluster: parseInitialCluster(THREE), attempt: 1, content: FULL_CONTENT, ...part });
    expect(given({})).toBe('mine-bump-1000000000');
    expect(given({ content: { ...FULL_CONTENT, bump: 'none', leaderKeys: 'omit' } })).toBe('mine-no-patroni-leader');
    expect(given({ content: { ...FULL_CONTENT, bump: 'none', revision: 7n } })).toBe('mine-short-leases');
    expect(given({ content: { ...FULL_CONTENT, bump: { by: 5n }, leaderKeys: 'keep' } })).toBe('mine');
    expect(given({ kubernetes: true })).toBe('mine');
    expect(given({ initialCluster: parseInitialCluster('m1=http://10.0.0.1:2380') })).toBe('mine');
  });

  test('of the operator differs between hosts that restore different backups, or with different bumps', () => {
    const parts = { identity: 'id', initialCluster: parseInitialCluster(THREE), attempt: 1, content: FULL_CONTENT, kubernetes: true };
    const given = (part: Partial<Parameters<typeof deriveToken>[0]>): string => extendGivenToken('mine', { ...parts, ...part }, true);
    const bumped = (by: bigint): string => given({ content: { ...FULL_CONTENT, bump: { by } } });
    expect(new Set(['mine', given({}), given({}), given({ identity: 'newer' }), bumped(2n), bumped(3n)]).size).toBe(5);
    expect(given({ content: { ...FULL_CONTENT, bump: 'none' } })).toBe('mine');
  });

  test('does not depend on whether the database is defragmented', () => {
    expect(tokenFor({ content: { ...FULL_CONTENT, defragmented: true } })).toBe(tokenFor());
  });
});

describe('the IDs', () => {
  test('depend only on the peer URLs and the token', () => {
    // Computed independently of this code: SHA-1 of URL and token, and SHA-1 of the member IDs.
    const { clusterId, members } = newCluster(parseInitialCluster('b=http://127.0.0.1:14580,a=http://127.0.0.1:14480'), 'tok');
    expect(clusterId.toString(16)).toBe('6b07678bf3484192');
    expect(members.map(({ id }) => id.toString(16))).toEqual(['42235c90805cdea7', 'fdae39880710fef8']);
  });

  test('are sorted in ascending order, and change with the token', () => {
    const one = newCluster(parseInitialCluster(THREE), 'one');
    const two = newCluster(parseInitialCluster(THREE), 'two');
    expect(one.members.map(({ id }) => id)).toEqual(one.members.map(({ id }) => id).toSorted((a, b) => (a < b ? -1 : 1)));
    expect(one.clusterId).not.toBe(two.clusterId);
    expect(new Set([...one.members, ...two.members].map(({ id }) => id)).size).toBe(6);
  });
});
