// @programs etcd-3.6 ip
/** A host with the files of a default k3s. It has its own network, processes and /var/lib, because the commands get no endpoints. */
import { spawnSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { beforeAll, describe, expect, test } from 'vitest';
import { program } from '../../../tools/programs.ts';
import { COMPILE_CACHE, WARDEN } from '../../support/run-warden.ts';
import { temporaryDirectory } from '../../support/watchdog.ts';
import { canMount } from '../store/run-child.ts';

const SCRIPT = `
  set -e; ip link set lo up
  mkdir etc; echo '127.0.0.1 localhost' >etc/hosts; mount --bind etc /etc; mount -t tmpfs lib /var/lib
  mkdir -p /var/lib/rancher/k3s/server/db; touch /var/lib/rancher/k3s/server/db/state.db
  run() { name=$1; shift; "$NODE" "$WARDEN" "$@" >"$name" 2>&1 || echo "exit $?" >>"$name"; }
  run doctor doctor
  run status status
  run recover recover --dry-run

  etcd --data-dir=data 2>etcd.log & etcd=$!
  for try in $(seq 60); do etcdctl --command-timeout=2s put a b >/dev/null 2>&1 && break; sleep 0.2; done
  run backup backup --to ./store
  kill $etcd; wait $etcd || true
  run outage status --from ./store`;

describe.runIf(canMount)('on a k3s server with SQLite', () => {
  let directory: string;
  const read = (name: string): string => readFileSync(join(directory, name), 'utf8');

  beforeAll(() => {
    directory = temporaryDirectory('without-etcd');
    const PATH = [program('etcd', '3.6'), program('ip')].map((path) => dirname(path)).join(':');
    const env = { PATH: `${PATH}:/usr/bin:/bin`, NODE: process.execPath, WARDEN, NODE_COMPILE_CACHE: COMPILE_CACHE };
    const args = ['-rmnpf', '--kill-child', '--mount-proc', 'bash', '-c', SCRIPT];
    const { status, stderr } = spawnSync('unshare', args, { cwd: directory, env, encoding: 'utf8', timeout: 280_000 });
    if (status !== 0) throw new Error(`the script ended with ${status}: ${stderr}`);
  });

  test.each([
    ['doctor', 15],
    ['status', 1],
    ['recover', 14],
  ])('%s says that there is no etcd, and advises neither a start nor a recovery', (name, exitCode) => {
    expect(read(name)).toContain('this host has no etcd, because k3s keeps its data in SQLite');
    expect(read(name)).not.toMatch(/quorum|start etcd|etcd-warden recover/);
    expect(read(name)).toMatch(new RegExp(`exit ${exitCode}\n$`));
  });

  test('the outage of another etcd on that host, which has backups, is still an outage', () => {
    expect(read('outage')).toContain('cannot reach etcd from here');
    expect(read('outage')).toContain('next: start etcd');
    expect(read('outage')).toContain('--verbose shows the steps if the members cannot be started');
  });
});
