import { describe, expect, test } from 'vitest';
import { chooseMinor, type VersionFacts } from './release.ts';

const minor = (facts: Partial<VersionFacts>): ReturnType<typeof chooseMinor> =>
  chooseMinor({ requested: undefined, backup: undefined, head: undefined, installed: undefined, ...facts });

describe('the release that a data directory is built for', () => {
  test('is the release of the backup, unless a different release is requested', () => {
    expect(minor({ backup: '3.5.9' })).toMatchObject({ minor: '3.5', notes: [] });
    expect(minor({ backup: '3.5.9', requested: '3.6' })).toMatchObject({ minor: '3.6', reason: 'as requested' });
    expect(minor({ backup: '3.6.0-rc.1', requested: 'v3.6.4' })).toMatchObject({ minor: '3.6' });
  });

  test('a different etcd release on this host gets a note', () => {
    expect(minor({ backup: '3.5.9', installed: '3.6.16' }).notes).toEqual([expect.stringContaining('--etcd-version 3.6')]);
    expect(minor({ backup: '3.5.9', installed: '3.5.35' }).notes).toEqual([]);
  });

  test('a file shows only its schema, so the etcd on this host is preferred if it is compatible', () => {
    const head = { etcdSchema: '3.6+', storageVersion: '3.6.0' } as const;
    expect(minor({ head })).toMatchObject({ minor: '3.6', reason: 'the data was written by etcd 3.6' });
    expect(minor({ head, installed: '3.7.3' })).toMatchObject({ minor: '3.7', notes: [expect.stringContaining('written by etcd 3.6')] });
    expect(minor({ head, installed: '3.6.16' })).toMatchObject({ minor: '3.6', notes: [] });
    expect(minor({ head, installed: '3.5.35' })).toMatchObject({ minor: '3.6', reason: 'the data was written by etcd 3.6' });
    expect(minor({ head: { etcdSchema: '3.4', storageVersion: undefined } })).toMatchObject({ minor: '3.4' });
  });

  test('a file from a new cluster has only the 3.5 schema, but its cluster version gives the release', () => {
    const head = { etcdSchema: '3.5', storageVersion: undefined, clusterVersion: '3.6.0' } as const;
    expect(minor({ head })).toMatchObject({ minor: '3.6', reason: 'the data was written by etcd 3.6' });
    expect(minor({ head: { ...head, clusterVersion: '3.4.0' } })).toMatchObject({ minor: '3.5' });
  });

  test('a release accepts data from the previous release, including 3.4 from 3.3', () => {
    expect(minor({ backup: '3.4.23', requested: '3.5' }).minor).toBe('3.5');
    expect(minor({ backup: '3.3.27' }).minor).toBe('3.4');
  });

  test('data from 3.4 or later can be restored directly for any later release', () => {
    expect(minor({ backup: '3.4.23', requested: '3.6' })).toMatchObject({ minor: '3.6', reason: 'as requested' });
    expect(minor({ backup: '3.4.23', requested: '3.7' }).minor).toBe('3.7');
    const head = { etcdSchema: '3.4', storageVersion: undefined } as const;
    expect(minor({ head, installed: '3.6.16' })).toMatchObject({ minor: '3.6', notes: [expect.stringContaining('written by etcd 3.4')] });
    expect(() => minor({ backup: '3.2.0', requested: '3.5' })).toThrow(
      expect.objectContaining({ code: 'refused', hint: expect.stringContaining('with the tools of etcd 3.2') as string }),
    );
  });

  test('restoring for an older release is refused', () => {
    expect(() => minor({ backup: '3.6.4', requested: '3.5' })).toThrow(
      expect.objectContaining({ code: 'refused', message: expect.stringContaining('etcd 3.5 is older') as string }),
    );
  });

  test('a backup from the middle of an upgrade fits both releases, until the cluster version rises', () => {
    const head = { etcdSchema: '3.6+', storageVersion: '3.6.0', clusterVersion: '3.6.0' } as const;
    const backup = '3.7.3';
    expect(minor({ backup, head }).minor).toBe('3.7');
    expect(minor({ backup, head, requested: '3.6' }).minor).toBe('3.6');
    expect(minor({ backup, head, installed: '3.6.16' })).toMatchObject({ minor: '3.6', notes: [] });
    expect(() => minor({ backup, head, requested: '3.5' })).toThrow('etcd 3.5 is older');
    for (const clusterVersion of ['3.7.0', undefined])
      expect(() => minor({ backup, head: { ...head, clusterVersion }, requested: '3.6' })).toThrow('etcd 3.6 is older');
  });

  test('data from an unsupported release is refused, and an invalid --etcd-version is a usage error', () => {
    expect(() => minor({ backup: '3.9.0' })).toThrow(expect.objectContaining({ code: 'refused' }));
    expect(() => minor({ backup: '3.2.0' })).toThrow(expect.objectContaining({ code: 'refused' }));
    for (const asked of ['3.9', '4.0', 'latest'])
      expect(() => minor({ backup: '3.6.4', requested: asked })).toThrow(expect.objectContaining({ code: 'usage' }));
    expect(() => minor({})).toThrow(expect.objectContaining({ code: 'usage' }));
  });

  test('a backup from an unknown release gets a note', () => {
    expect(minor({ backup: 'unknown', requested: '3.6' })).toMatchObject({
      minor: '3.6',
      notes: ['the etcd release that wrote the data is unknown'],
    });
  });
});
