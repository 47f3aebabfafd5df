import { hash } from 'node:crypto';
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

  test('is the same for the default bump and for that number', () => {
    expect(tokenFor()).toBe(tokenFor({ content: { ...FULL_CONTENT, bump: { by: 1_000_000_000n } } }));
  });

  test('differs from that of 3.0.0, which builds other data from the same file', () => {
    const parts = ['etcd-warden restore', 'id', THREE, '1', 'bump=1000000000'];
    expect(tokenFor()).not.toBe(`restore-${hash('sha256', JSON.stringify(parts)).slice(0, 24)}`);
  });

  const given = (part: Partial<Parameters<typeof deriveToken>[0]> = {}): string =>
    extendGivenToken('mine', { identity: 'id', initialCluster: parseInitialCluster(THREE), attempt: 1, content: FULL_CONTENT, ...part });

  test('of the operator differs between hosts that build different data, with or without a bump', () => {
    const bumps: Content['bump'][] = ['auto', 'none', { by: 2n }, { by: 3n }];
    const changes: Partial<Content>[] = [{}, { revision: 7n }, { revision: 8n }, { leaderKeys: 'omit' }, { only: [Buffer.from('a')] }];
    const contents = bumps.flatMap((bump) => changes.map((change) => ({ ...FULL_CONTENT, bump, ...change })));
    const tokens = ['id', 'other'].flatMap((identity) => contents.map((content) => given({ identity, content })));
    expect(new Set(tokens).size).toBe(tokens.length);
    for (const token of tokens) expect(token).toMatch(/^mine-[\da-f]{16}$/);
  });

  test('of the operator stays as it is for a single member', () => {
    expect(given({ initialCluster: parseInitialCluster('m1=http://10.0.0.1:2380') })).toBe('mine');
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
