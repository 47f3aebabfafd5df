import { chmodSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, test } from 'vitest';
import { unitOf, useFakeHost } from '../../../test/support/fake-host.ts';
import { parseMounts } from '../../util/mounts.ts';
import { findBinarySupply, findLogEtcd } from './binary-supply.ts';

const mounts = (...hardened: readonly string[]) =>
  parseMounts(['1 0 8:1 / / rw - ext4 a rw', ...hardened.map((path) => `2 1 8:2 / ${path} rw,nosuid,noexec - ext4 b rw`)].join('\n'));

test('the binary goes to a file system that allows execution', async () => {
  expect((await findBinarySupply(undefined, '3.6', mounts())).parent).toBe('/var/tmp');
  expect((await findBinarySupply(undefined, '3.6', mounts('/var/tmp'))).parent).toBe('/var/lib');
  expect((await findBinarySupply(undefined, '3.6', mounts('/var'))).parent).not.toContain('/var/');
});

test('a process that only embeds etcd has no binary to copy', async () => {
  expect((await findBinarySupply(String(process.pid), '3.6')).running).toBeUndefined();
});

describe('the binary of a unit that is not on the PATH', () => {
  const host = useFakeHost();
  const find = (mode: number, changes: { release?: string; isExclusive?: boolean } = {}) => {
    host.write({
      '/etc/systemd/system/etcd.service': unitOf('ExecStart=/opt/etcd/bin/etcd --data-dir /var/lib/etcd'),
      '/opt/etcd/bin/etcd': '#!/bin/sh\necho etcd Version: 3.6.4\n',
    });
    chmodSync(join(host.root, '/opt/etcd/bin/etcd'), mode);
    const search = { configured: '/missing/etcd', isExclusive: false, release: '3.6', dataDir: '/var/lib/etcd', ...changes };
    return findLogEtcd(search, new AbortController().signal, host.root);
  };

  test('is used', async () => {
    expect(await find(0o755)).toMatchObject({ origin: '/opt/etcd/bin/etcd' });
  });

  test('is not used instead of --etcd, for newer data, or if others may change it', async () => {
    expect(await find(0o755, { isExclusive: true })).toBe('/missing/etcd is not a working etcd');
    expect(await find(0o755, { release: '3.7' })).toContain('etcd 3.7 wrote the data');
    expect(await find(0o757)).toContain('another user may change /opt/etcd/bin/etcd');
  });
});
