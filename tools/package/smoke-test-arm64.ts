/** Smoke-tests the arm64 executable on this host: it takes a backup, verifies it and restores it. */
import { execFileSync } from 'node:child_process';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { startCluster } from '../../test/support/etcd/cluster.ts';
import { run } from '../../test/support/processes.ts';
import { initialClusterOf, newSites, startRestored } from '../../test/support/restore/restored-cluster.ts';
import { program } from '../programs.ts';
import { ROOT } from './bundle.ts';

/** Under QEMU emulation, a command takes at least ten times as long. */
const COMMAND_TIMEOUT_MS = 300_000;

export async function smokeTestArm64(executable: string): Promise<void> {
  const emulated = process.arch !== 'arm64';
  execFileSync(process.execPath, [join(ROOT, 'tools/setup.cjs'), 'etcd-3.6', ...(emulated ? ['qemu-aarch64-static'] : [])], {
    stdio: 'inherit',
  });
  const command = emulated ? [...emulatorCommand(), executable] : [executable];
  const directory = mkdtempSync(join(tmpdir(), 'etcd-warden-arm64-'));
  const warden = (...args: readonly string[]): Promise<string> =>
    run(command[0]!, [...command.slice(1), ...args, '--json'], { cwd: directory, env: { HOME: directory }, timeoutMs: COMMAND_TIMEOUT_MS });
  try {
    await using cluster = await startCluster({ minor: '3.6', members: 1 });
    await cluster.fill({ keys: 100, valueBytes: 100 });
    await warden('backup', '--endpoints', cluster.endpoints[0]!, '--to', 'store');
    await warden('verify', '--from', 'store');
    const sites = await newSites(1, join(directory, 'restored'));
    const memberArgs = ['--data-dir', sites[0]!.dataDir, '--member', 'm1', '--initial-cluster', initialClusterOf(sites)];
    const { token } = JSON.parse(await warden('restore', '--latest', '--from', 'store', ...memberArgs)) as { readonly token: string };
    await using restored = await startRestored({ minor: '3.6', sites, token });
    const count = await restored.etcdctl(['get', '/fill/', '--prefix', '--count-only', '--write-out=fields']);
    if (!count.includes('"Count" : 100')) throw new Error(`the restored cluster has different data: ${count}`);
    console.log('the arm64 executable took, verified and restored a backup');
  } finally {
    rmSync(directory, { recursive: true, force: true });
  }
}

/** Debian installs the libraries for other architectures next to the native ones. */
function emulatorCommand(): string[] {
  const qemu = program('qemu-aarch64-static');
  return [qemu, '-L', join(dirname(qemu), '../aarch64-linux-gnu')];
}
