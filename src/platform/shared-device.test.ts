import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { copyFileSync, mkdirSync, mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, test } from 'vitest';
import { fakeNetwork, fakeProcess, type FakeProcess } from '../../test/support/fake-proc.ts';
import { removeDirectory, temporaryDirectory } from '../../test/support/watchdog.ts';
import { findDataDirOnSameDevice, findLocalDataDirs, findSharedDeviceWarning } from './shared-device.ts';

const configured = (dataDir: string) => findLocalDataDirs(dataDir, { endpoints: [] });

describe('a device shared with etcd', () => {
  test('is reported with both directories', async () => {
    const directory = join(tmpdir(), 'not', 'yet', 'made');
    expect(await findSharedDeviceWarning(directory, await configured(tmpdir()))).toContain(
      `the same device as etcd's data directory ${tmpdir()}`,
    );
  });

  test('is reported with the flag and the option for a rate limit, unless a limit is set', async () => {
    expect(await findSharedDeviceWarning(tmpdir(), await configured(tmpdir()))).toMatch(/--max-rate.*backup\.maxRate/);
    expect(await findSharedDeviceWarning(tmpdir(), await configured(tmpdir()), 1_000_000)).toMatch(/Use another disk$/);
  });

  test('is detected when etcd gets its data directory from an environment variable, as packages start it', async () => {
    // Start a process named etcd whose environment has a directory on this device and a port that no real etcd on this host uses.
    const url = 'http://127.0.0.1:1';
    const directory = mkdtempSync(join(tmpdir(), 'packaged-'));
    copyFileSync('/bin/sleep', join(directory, 'etcd'));
    const etcd = spawn(join(directory, 'etcd'), ['60'], { env: { ETCD_DATA_DIR: directory, ETCD_LISTEN_CLIENT_URLS: url } });
    await once(etcd, 'spawn');
    try {
      // The spawn event can come before the kernel has set up the arguments and the environment.
      await expect.poll(() => readFileSync(`/proc/${etcd.pid}/environ`, 'utf8'), { timeout: 10_000 }).toContain(url);
      expect(await findDataDirOnSameDevice(directory, undefined, { endpoints: [url] })).toBe(directory);
    } finally {
      etcd.kill('SIGKILL');
      await once(etcd, 'exit');
      rmSync(directory, { recursive: true });
    }
  });

  test('is not reported when the devices differ', async () => {
    expect(await findSharedDeviceWarning(tmpdir(), await configured('/proc'))).toBeUndefined();
  });

  describe('is detected', () => {
    let proc: string;
    beforeEach(() => {
      proc = temporaryDirectory('proc');
      fakeNetwork(proc, []);
      for (const name of ['etcd', 'm1.etcd']) mkdirSync(join(proc, 'srv', name), { recursive: true });
    });
    afterEach(() => removeDirectory(proc));

    const dataDir = '/srv/etcd';
    const findOnSameDevice = (directory: string): Promise<string | undefined> =>
      findDataDirOnSameDevice(directory, undefined, { endpoints: ['https://127.0.0.1:2379'] }, proc);

    test.each<[string, FakeProcess]>([
      ['from the command line', { argv: ['etcd', '--name', 'x', '-data-dir=/proc', '--data-dir', dataDir] }],
      [
        'from the configuration file, which may be JSON',
        {
          argv: ['etcd', '--config-file=/etcd.json', '--data-dir=/proc'],
          files: { 'etcd.json': JSON.stringify({ 'data-dir': dataDir }), 'srv/etcd/member/snap/db': '' },
        },
      ],
      [
        'by one of the ports that it serves',
        { argv: ['etcd', '--listen-client-urls=http://[::]:2381,https://0.0.0.0:2379', '--data-dir', dataDir] },
      ],
    ])('%s', async (_, process) => {
      fakeProcess(proc, 17, { environment: [], ...process });
      expect(await findOnSameDevice(proc)).toBe(dataDir);
    });

    test('when etcd uses its default data directory, under its working directory', async () => {
      fakeProcess(proc, 17, { argv: ['etcd', '--name=m1'], environment: [], cwd: '/srv' });
      expect(await findOnSameDevice(proc)).toBe('/srv/m1.etcd');
    });

    test('but not for an etcd on other ports', async () => {
      fakeProcess(proc, 17, { argv: ['etcd', '--listen-client-urls', 'http://127.0.0.1:12379', '--data-dir', dataDir] });
      expect(await findOnSameDevice(proc)).toBeUndefined();
    });
  });
});
