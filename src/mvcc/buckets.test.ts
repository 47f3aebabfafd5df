import { inspect } from 'node:util';
import { describe, expect, test } from 'vitest';
import { boltFile, type Entries, inMemory } from '../../test/support/database/bolt-file.ts';
import { encode } from '../../test/support/etcd/protobuf.ts';
import { type Bolt, openBolt } from '../boltdb/bolt.ts';
import { readAuth, readRootUsers } from './auth.ts';
import { readLeaseIds } from './leases.ts';
import { readStoredMembers } from './members.ts';
import { newerSchema, requireKnownSchema } from './schema.ts';

async function open(buckets: Record<string, Entries>): Promise<Bolt> {
  return openBolt(inMemory(boltFile({ meta: [], ...buckets }).bytes));
}

function id(value: bigint): Buffer {
  const bytes = Buffer.alloc(8);
  bytes.writeBigUInt64BE(value);
  return bytes;
}

describe('leases', () => {
  test('have 63-bit IDs', async () => {
    const largeId = 7587869134069612298n;
    const entries: Entries = [
      [id(5n), encode([1, 5], [2, 60])],
      [id(largeId), encode([1, largeId], [2, 3600], [3, 17], [4, 9], [5, 'later'])],
    ];
    expect(await Array.fromAsync(readLeaseIds(await open({ lease: entries })))).toEqual([5n, largeId]);
    expect(await Array.fromAsync(readLeaseIds(await open({})))).toEqual([]);
  });

  test('whose ID differs from their key are refused', async () => {
    const read = async (key: Buffer, value: Buffer): Promise<unknown> =>
      Array.fromAsync(readLeaseIds(await open({ lease: [[key, value]] })));
    await expect(read(Buffer.from('abc'), encode([1, 5]))).rejects.toMatchObject({ code: 'not-etcd' });
    await expect(read(id(255n), encode([1, 5]))).rejects.toMatchObject({
      code: 'not-etcd',
      message: expect.stringMatching(/the entry for lease ff contains lease ID 5/),
    });
    await expect(read(id(5n), Buffer.from([0x0a, 1, 5]))).rejects.toThrow(/a lease cannot be read: field 1 has wire type 2/);
    await expect(read(id(5n), Buffer.from([0x08]))).rejects.toThrow(/ends inside/);
  });
});

describe('members', () => {
  const largeId = 10276657743932975437n;
  const json = (text: string, key = largeId.toString(16)): Promise<Bolt> => open({ members: [[key, text]] });

  test('have exact IDs beyond 2^53', async () => {
    const members: Entries = [
      [largeId.toString(16), `{"id":${largeId},"peerURLs":["http://a:2380"],"name":"m1","clientURLs":["http://a:2379"]}`],
      ['5', '{"id":5,"peerURLs":["http://b:2380"],"isLearner":true}'],
    ];
    expect(await readStoredMembers(await open({ members, members_removed: [['ff', 'removed']] }))).toEqual({
      members: [
        { id: 5n, name: '', peerUrls: ['http://b:2380'], clientUrls: [], isLearner: true },
        { id: largeId, name: 'm1', peerUrls: ['http://a:2380'], clientUrls: ['http://a:2379'], isLearner: false },
      ],
      removed: [255n],
    });
    expect(await readStoredMembers(await open({}))).toEqual({ members: [], removed: [] });
  });

  test.each([
    ['{', /is not JSON/],
    ['[1]', /is not a JSON object/],
    ['null', /is not a JSON object/],
    ['7', /is not a JSON object/],
    ['{"id":10276657743932975436}', /contains member ID 8e9e05c52164694c/],
    ['{"id":1.5}', /has no valid ID/],
    ['{"name":"m1"}', /has no valid ID/],
    [`{"id":${largeId},"name":7}`, /name that is not a string/],
    [`{"id":${largeId},"isLearner":"yes"}`, /isLearner that is not a boolean/],
    [`{"id":${largeId},"peerURLs":[7]}`, /peerURLs that are not a list of strings/],
    [`{"id":${largeId},"clientURLs":"http://a"}`, /clientURLs that are not a list of strings/],
  ])('%s is refused', async (text, reason) => {
    await expect(json(text).then((db) => readStoredMembers(db))).rejects.toMatchObject({
      code: 'not-etcd',
      message: expect.stringMatching(reason),
    });
  });

  test('whose key is not an ID are refused', async () => {
    for (const key of ['xyz', 'FF', '0x5', '11112222333344445'])
      await expect(json('{}', key).then((db) => readStoredMembers(db))).rejects.toMatchObject({ code: 'not-etcd' });
  });
});

describe('users and roles', () => {
  const buckets: Record<string, Entries> = {
    auth: [
      ['authEnabled', Buffer.from([1])],
      ['authRevision', id(9n)],
    ],
    authUsers: [['root', encode([1, 'root'], [2, '$2a$10$secret'], [3, 'root'], [3, 'other'], [4, encode([1, true])])]],
    authRoles: [
      [
        'other',
        encode(
          [1, 'other'],
          [2, encode([1, 2], [2, 'a'], [3, Buffer.from([0])])],
          [2, encode([2, 'b'])],
          [2, encode([1, 7])],
          [3, 'later'],
        ),
      ],
      ['writer', encode([1, 'writer'], [2, encode([1, 1], [2, 'c'], [3, 'd'], [4, 1])])],
    ],
  };

  test('are read by name, without password hashes', async () => {
    expect(await readAuth(await open(buckets))).toEqual({ enabled: true, users: ['root'], roles: ['other', 'writer'] });
  });

  test('with the root role are found, and no JSON or log shows their hashes', async () => {
    const authUsers: Entries = [['app', encode([1, 'app'], [2, '$2a$10$other'], [3, 'rooted'])], ...buckets['authUsers']!];
    const users = await readRootUsers(await open({ authUsers }));
    expect(users.map(({ name, passwordHash }) => [name, passwordHash()])).toEqual([['root', '$2a$10$secret']]);
    expect(JSON.stringify(users) + inspect(users)).not.toContain('$2a');
  });

  test('do not exist before authentication was ever enabled', async () => {
    expect(await readAuth(await open({}))).toEqual({ enabled: false, users: [], roles: [] });
    expect(await readAuth(await open({ auth: [['authEnabled', Buffer.from([0])]] }))).toMatchObject({ enabled: false });
  });

  test('that cannot be parsed are refused, and the error shows none of their bytes', async () => {
    const cut = encode([2, '$2a$10$secret']).subarray(0, 9);
    const error = await readAuth(await open({ authUsers: [['root', cut]] })).catch((thrown: Error) => thrown);
    expect(error).toMatchObject({ code: 'not-etcd', message: expect.stringContaining('a user cannot be read') as string });
    expect((error as Error).message).not.toContain('$2a');
    await expect(readAuth(await open({ authRoles: [['r', encode([1, 5])]] }))).rejects.toMatchObject({
      code: 'not-etcd',
      message: expect.stringMatching(/a role cannot be read: field 1/),
    });
    await expect(readAuth(await open({ authRoles: [['r', encode([2, Buffer.from([8])])]] }))).rejects.toMatchObject({
      code: 'not-etcd',
      message: expect.stringMatching(/a permission cannot be read/),
    });
    await expect(readAuth(await open({ authUsers: [['r', encode([3, 5])]] }))).rejects.toMatchObject({
      code: 'not-etcd',
      message: expect.stringMatching(/a user cannot be read/),
    });
  });
});

describe('a file of a newer schema', () => {
  test('is any version after 3.8', () => {
    for (const storageVersion of [undefined, '3.6.0', '3.7.0', '3.8.99', '3.7.0-alpha.1', '2.9.0'])
      expect(newerSchema({ storageVersion })).toBeUndefined();
    expect(() => requireKnownSchema({ storageVersion: '3.7.0' }, 'its proof')).not.toThrow();
  });

  test('cannot be proved, but its keys can be read', () => {
    for (const storageVersion of ['3.9.0', '4.0.0', '10.1.2', '3.10.0']) {
      expect(newerSchema({ storageVersion })).toContain('this version supports etcd up to 3.8');
      expect(() => requireKnownSchema({ storageVersion }, 'its proof')).toThrow(
        expect.objectContaining({ code: 'newer-schema', exitCode: 14, hint: expect.stringContaining('keys can be read') as string }),
      );
    }
  });

  test('refuses a storage version that is not a version', () => {
    for (const storageVersion of ['', 'x', '3', '3.6', '3.6.x', '99999999.0.0'])
      expect(() => newerSchema({ storageVersion }), storageVersion).toThrow(expect.objectContaining({ code: 'not-etcd' }));
  });
});
