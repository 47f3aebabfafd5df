import { describe, expect, test } from 'vitest';
import { loadConfig } from '../../config/load/load.ts';
import type { ClusterConfig } from '../../config/types.ts';
import type { RestoreOptions } from '../../restore/prepare/prepare.ts';
import { snapshotFileOf, parseRestoreOptions } from './options.ts';

function parse(options: Readonly<Record<string, unknown>>, cluster?: ClusterConfig, ...args: string[]): RestoreOptions {
  return parseRestoreOptions({ arguments: args, options }, cluster, '/var/lib/etcd-warden');
}

/** Builds a configuration from environment variables only, without a file. */
function configured(env: Readonly<Record<string, string>>): ClusterConfig {
  return Object.values(loadConfig({ env, uses: [] }).config.clusters)[0]!;
}

const usage = (message: string): unknown => expect.objectContaining({ code: 'usage', message: expect.stringContaining(message) as string });

describe('restore flags', () => {
  test('a backup without flags restores one member with default settings', () => {
    expect(parse({}, undefined, 'latest')).toEqual({
      source: { reference: 'latest', latest: false, at: undefined, revision: undefined },
      store: undefined,
      members: { initialCluster: undefined, members: [], advertised: undefined },
      purpose: { kind: 'restore' },
      token: undefined,
      attempt: 1,
      dataDir: undefined,
      walDir: undefined,
      directory: process.cwd(),
      content: { only: [], without: [], defragmented: false, bump: 'auto' },
      keepsHistory: false,
      etcdVersion: undefined,
      builder: 'auto',
      etcdutl: undefined,
      platform: 'auto',
      replace: false,
      owner: undefined,
      acceptSuspect: false,
      skipHashCheck: false,
    });
  });

  test('a reference with a slash or a dot is a file, and store flags are rejected with it', () => {
    expect(parse({ revision: '7' }, undefined, './snapshot.db').source).toEqual({ file: './snapshot.db', revision: 7n });
    expect(snapshotFileOf({ arguments: ['2026-11-22T10:00:00.123'], options: {} })).toBeUndefined();
    for (const name of ['latest', 'at', 'store'])
      expect(() => parse({ [name]: 'x' }, undefined, 'a.db')).toThrow(usage(`--${name} does not work with a file`));
  });

  test('etcdutl flags are accepted', () => {
    const { members, token, purpose } = parse({
      name: ['m1'],
      member: ['m2'],
      initialClusterToken: 'mine',
      initialAdvertisePeerUrls: 'http://a:1',
      plan: true,
    });
    expect(members).toMatchObject({ members: ['m2', 'm1'], advertised: 'http://a:1' });
    expect(purpose).toEqual({ kind: 'host-plan' });
    expect(token).toBe('mine');
  });

  test('--bump-revision, --mark-compacted and --no-bump control the revision bump', () => {
    const bump = (options: Readonly<Record<string, unknown>>): unknown => parse(options).content.bump;
    expect(bump({ bump: true })).toBe('auto');
    expect(bump({ bump: false })).toBe('none');
    expect(bump({ bumpRevision: '1000000000', markCompacted: true })).toEqual({ by: 1_000_000_000n });
    expect(bump({ bumpRevision: '5' })).toEqual({ by: 5n });
    expect(() => bump({ markCompacted: true })).toThrow(usage('--mark-compacted also needs --bump-revision'));
    expect(() => bump({ bump: false, bumpRevision: '5' })).toThrow(usage('--no-bump does not work with --bump-revision'));
    expect(() => bump({ bump: false, markCompacted: true })).toThrow(usage('--no-bump does not work with --mark-compacted'));
    for (const count of ['0', '-1', '1e9', '1000000000000000000000'])
      expect(() => bump({ bumpRevision: count })).toThrow(usage('--bump-revision must be an integer'));
  });

  test('empty paths and prefixes are rejected', () => {
    expect(parse({ only: ['/a', '/ü'], without: ['/a/b'] }).content).toMatchObject({
      only: [Buffer.from('/a'), Buffer.from('/ü')],
      without: [Buffer.from('/a/b')],
    });
    for (const [name, flag] of Object.entries({ dataDir: 'data-dir', walDir: 'wal-dir' }))
      expect(() => parse({ [name]: '' })).toThrow(usage(`--${flag} needs a path`));
    for (const name of ['only', 'without']) expect(() => parse({ [name]: [''] })).toThrow(usage(`--${name} needs a prefix`));
  });

  test('a token must not contain spaces or be combined with --attempt', () => {
    expect(parse({ attempt: '3' }).attempt).toBe(3);
    expect(() => parse({ attempt: '0' })).toThrow(usage('--attempt must be an integer of at least 1'));
    expect(() => parse({ attempt: '2', initialClusterToken: 'x' })).toThrow(usage('--attempt does not work with --initial-cluster-token'));
    for (const token of ['', 'a b'])
      expect(() => parse({ initialClusterToken: token })).toThrow(usage('must not be empty or contain spaces'));
  });

  test('invalid choices are rejected', () => {
    expect(parse({ builder: 'native', platform: 'rke2', etcdutl: 'etcdutl' })).toMatchObject({
      builder: 'native',
      platform: 'rke2',
      etcdutl: 'etcdutl',
    });
    expect(parse({ etcdutl: './etcdutl' }).etcdutl).toBe(`${process.cwd()}/etcdutl`);
    expect(() => parse({ builder: 'best' })).toThrow(usage('--builder must be one of auto, native, etcdutl, not "best"'));
    expect(() => parse({ platform: 'nomad' })).toThrow(usage('--platform must be one of'));
  });

  test('the configuration applies where no flag is given', () => {
    const cluster = configured({
      ETCD_WARDEN_INITIAL_CLUSTER: 'm1=http://a:2380',
      ETCD_WARDEN_WAL_DIR: '/wal',
      ETCD_WARDEN_DATA_DIR: '/data',
      ETCD_WARDEN_ETCD_VERSION: '3.5',
      ETCD_WARDEN_BUILDER: 'native',
      ETCD_WARDEN_PLATFORM: 'systemd',
      ETCD_WARDEN_ETCDUTL: '/opt/etcdutl',
    });
    expect(parse({}, cluster)).toMatchObject({
      members: { initialCluster: 'm1=http://a:2380' },
      dataDir: '/data',
      walDir: '/wal',
      etcdVersion: '3.5',
      builder: 'native',
      platform: 'systemd',
      etcdutl: '/opt/etcdutl',
    });
    const flags = {
      initialCluster: 'm2=http://b:2380',
      dataDir: 'd',
      walDir: 'w',
      etcdVersion: '3.6',
      builder: 'auto',
      platform: 'plain',
      etcdutl: 'e',
    };
    const { initialCluster, ...others } = flags;
    expect(parse({ ...flags, initialCluster: [initialCluster] }, cluster)).toMatchObject({ members: { initialCluster }, ...others });
    expect(parse({ initialCluster: ['m1=http://a:1,', 'm2=http://b:1'] }).members.initialCluster).toBe('m1=http://a:1,,m2=http://b:1');
  });
});
