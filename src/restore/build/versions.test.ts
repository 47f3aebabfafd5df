import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, onTestFinished, test, vi } from 'vitest';
import { removeDirectory, temporaryDirectory } from '../../../test/support/watchdog.ts';
import { findEtcd, minimalEnvironment } from './versions.ts';

const signal = new AbortController().signal;

test.each([
  ['etcd Version: 3.6.16', { version: '3.6.16', minor: '3.6' }],
  ['etcd Version: 3.3.9', /is etcd 3\.3\.9, and only 3\.4, .* are supported/],
  ['hello', /is not a working etcd/],
])('findEtcd evaluates a binary that prints %j', async (output, expected) => {
  const directory = temporaryDirectory('program');
  const path = join(directory, 'etcd');
  writeFileSync(path, `#!/bin/sh\necho '${output}'\n`, { mode: 0o755 });
  const found = await findEtcd(path, signal);
  if (expected instanceof RegExp) expect(found).toMatch(expected);
  else expect(found).toEqual({ path, ...expected });
  removeDirectory(directory);
});

test('a missing binary is reported, and an aborted search rejects', async () => {
  expect(await findEtcd('/nowhere/etcd', signal)).toBe('/nowhere/etcd is not a working etcd');
  await expect(findEtcd('/nowhere/etcd', AbortSignal.abort(new Error('enough')))).rejects.toThrow('enough');
});

test.each([
  ['x64', {}],
  ['arm64', { ETCD_UNSUPPORTED_ARCH: 'arm64' }],
  ['ia32', { ETCD_UNSUPPORTED_ARCH: '386' }],
] as const)('on %s, etcd binaries get only the environment variables that they need to start', (arch, needed) => {
  const spy = vi.spyOn(process, 'arch', 'get').mockReturnValue(arch);
  onTestFinished(() => spy.mockRestore());
  expect(minimalEnvironment()).toEqual({ PATH: process.env['PATH'], LANG: 'C', ETCDCTL_API: '3', ...needed });
});
