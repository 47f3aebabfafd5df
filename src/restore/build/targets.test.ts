import { describe, expect, test } from 'vitest';
import type { StoredMember } from '../../mvcc/members.ts';
import {
  membersFromBackup,
  requireLocalMember,
  requireNamedMembers,
  resolveMembers,
  resolveTargets,
  type MemberOptions,
} from './targets.ts';

const THREE = 'm1=http://10.0.0.1:2380,m2=http://10.0.0.2:2380,m3=http://[2001:db8::3]:2380';
const members = (memberOptions: Partial<MemberOptions>): ReturnType<typeof resolveMembers> =>
  resolveMembers({ initialCluster: undefined, members: [], advertised: undefined, ...memberOptions });

describe('the members of the backup', () => {
  const memberOptions: MemberOptions = { initialCluster: undefined, members: [], advertised: undefined };
  const stored = (name: string, isLearner = false): StoredMember => ({
    id: 1n,
    name,
    peerUrls: [`http://${name}:2380`],
    clientUrls: [],
    isLearner,
  });

  test('are used for a plan that specifies no members, in natural sort order and without learners', () => {
    const fromBackup = membersFromBackup(memberOptions, [stored('m10'), stored('m2'), stored('m3', true)]);
    expect(fromBackup?.initialCluster).toBe('m2=http://m2:2380,m10=http://m10:2380');
  });

  test('are not used if members are specified, or if a name is unusable or duplicated', () => {
    expect(membersFromBackup({ ...memberOptions, initialCluster: THREE }, [stored('m1')])).toBeUndefined();
    for (const names of [[], [''], ['a=b'], ['m1', 'm1']])
      expect(
        membersFromBackup(
          memberOptions,
          names.map((name) => stored(name)),
        ),
      ).toBeUndefined();
  });

  test('must be listed again for --member all, which would otherwise create a single new member', () => {
    const all = { ...memberOptions, members: ['all'] };
    const three = ['m1', 'm2', 'm3'].map((name) => stored(name));
    const hint = 'to keep the previous addresses, use: --initial-cluster m1=http://m1:2380,m2=http://m2:2380,m3=http://m3:2380';
    expect(() => requireNamedMembers(all, three)).toThrow(expect.objectContaining({ code: 'usage', hint }));
    for (const [options, before] of [
      [all, [stored('m1')]],
      [{ ...all, initialCluster: THREE }, three],
      [{ ...all, members: ['m1'] }, three],
    ] as const)
      expect(() => requireNamedMembers(options, before)).not.toThrow();
  });
});

describe('the members that are restored on this host', () => {
  test('without options, the member is the same as the default of etcdutl', () => {
    expect(members({})).toEqual({ initialCluster: new Map([['default', ['http://localhost:2380']]]), names: ['default'] });
    expect([...members({ members: ['m1'] }).initialCluster]).toEqual([['m1', ['http://localhost:2380']]]);
    expect([...members({ members: ['m1'], advertised: 'http://b:2380,http://a:2380' }).initialCluster]).toEqual([
      ['m1', ['http://a:2380', 'http://b:2380']],
    ]);
  });

  test('a member must be specified only if the cluster has several', () => {
    expect(members({ initialCluster: 'm1=http://10.0.0.1:2380' }).names).toEqual(['m1']);
    expect(members({ initialCluster: THREE, members: ['m2', 'm3', 'm2'] }).names).toEqual(['m2', 'm3']);
    expect(members({ initialCluster: THREE, members: ['m2,m3'] }).names).toEqual(['m2', 'm3']);
    expect(members({ initialCluster: THREE, members: ['all'] }).names).toEqual(['m1', 'm2', 'm3']);
    expect(() => requireLocalMember(members({ initialCluster: THREE }))).toThrow(
      expect.objectContaining({ code: 'usage', hint: expect.stringContaining('m1, m2, m3') as string }),
    );
  });

  test('a plan needs no member, and treats only the specified members as local', () => {
    expect(members({ initialCluster: THREE }).names).toEqual([]);
    expect(members({ initialCluster: THREE, advertised: 'http://10.0.0.1:2380' }).names).toEqual([]);
  });

  test('a member that is not in the initial cluster is refused, and the hint lists the members', () => {
    expect(() => members({ initialCluster: THREE, members: ['m4'] })).toThrow(
      expect.objectContaining({
        code: 'usage',
        message: expect.stringContaining('"m4"'),
        hint: expect.stringContaining('m1, m2, m3') as string,
      }),
    );
  });

  test('peer URLs that differ from the initial cluster are refused, as in etcdutl', () => {
    expect(members({ initialCluster: THREE, members: ['m1'], advertised: 'http://10.0.0.1:2380' }).names).toEqual(['m1']);
    expect(() => members({ initialCluster: THREE, members: ['m1'], advertised: 'http://10.0.0.9:2380' })).toThrow(
      expect.objectContaining({ code: 'usage', message: expect.stringContaining('http://10.0.0.9:2380') as string }),
    );
    expect(() => members({ initialCluster: THREE, members: ['all'], advertised: 'http://10.0.0.1:2380' })).toThrow(
      expect.objectContaining({ code: 'usage' }),
    );
  });

  test('two members with the same URL are refused', () => {
    expect(() => members({ initialCluster: 'm1=http://a:2380,m2=http://a:2380', members: ['m1'] })).toThrow(
      expect.objectContaining({ code: 'usage', message: 'members m1 and m2 have the same peer URL http://a:2380' }),
    );
  });
});

describe('the target directories', () => {
  test('the member name replaces the placeholder in the path', () => {
    expect(resolveTargets(['m1', 'm2'], () => ({ dataDir: 'data/{member}', walDir: '/wal/{member}' }), '/srv')).toEqual([
      { member: 'm1', dataDir: '/srv/data/m1', walDir: '/wal/m1' },
      { member: 'm2', dataDir: '/srv/data/m2', walDir: '/wal/m2' },
    ]);
    expect(resolveTargets(['m1'], () => ({ dataDir: '/var/lib/etcd/', walDir: undefined }), '/')).toEqual([
      { member: 'm1', dataDir: '/var/lib/etcd', walDir: undefined },
    ]);
  });

  test('a name that points to a different directory is refused, unless the path does not contain it', () => {
    for (const name of ['../victim', 'a/b', '..'])
      expect(() => resolveTargets([name], () => ({ dataDir: '/srv/{member}', walDir: undefined }), '/')).toThrow(
        expect.objectContaining({ code: 'usage', message: expect.stringMatching(/would point to a different directory/) }),
      );
    expect(resolveTargets(['a/b'], () => ({ dataDir: '/srv/etcd', walDir: undefined }), '/')).toMatchObject([{ dataDir: '/srv/etcd' }]);
  });

  test('a directory that two members share, or that is both data and WAL directory, is refused', () => {
    expect(() => resolveTargets(['m1', 'm2'], () => ({ dataDir: '/data', walDir: undefined }), '/')).toThrow(
      expect.objectContaining({ hint: expect.stringContaining('{member}') as string }),
    );
    expect(() => resolveTargets(['m1', 'm2'], () => ({ dataDir: '/data/{member}', walDir: '/wal' }), '/')).toThrow(
      expect.objectContaining({ code: 'usage' }),
    );
    expect(() => resolveTargets(['m1'], () => ({ dataDir: '/data', walDir: '/data' }), '/')).toThrow(
      expect.objectContaining({ hint: expect.stringContaining('--wal-dir') as string }),
    );
  });
});
