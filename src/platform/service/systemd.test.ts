import { mkdirSync, mkdtempSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, test, vi } from 'vitest';
import { settingOf } from '../settings.ts';
import { applyEdits } from './edits.ts';
import { unitService } from './systemd.ts';
import type { EtcdService } from './types.ts';

const UNIT = 'etcd-test';
const { signal } = new AbortController();
let directory: string;

beforeEach(() => {
  directory = mkdtempSync(join(tmpdir(), 'warden-local-'));
});
afterEach(() => {
  vi.unstubAllEnvs();
  rmSync(directory, { recursive: true, force: true });
});

async function configOf(service: EtcdService): Promise<object> {
  const launch = await service.readLaunch(signal);
  const [name, initialCluster, initialClusterState] = ['name', 'initial-cluster', 'initial-cluster-state'].map((flag) =>
    settingOf(launch, flag),
  );
  return { name, dataDir: launch.dataDir, initialCluster, initialClusterState };
}

describe('a unit', () => {
  /** Installs a fake `systemctl` that prints the contents of a file. */
  function systemctl(show: string, active = 'active'): void {
    const bin = join(directory, 'bin');
    mkdirSync(bin);
    writeFileSync(join(directory, 'show'), show);
    writeFileSync(
      join(bin, 'systemctl'),
      `#!/bin/sh\necho "$@" >> ${directory}/calls\ncase $1 in show) cat ${directory}/show ;; is-active) echo ${active}; [ ${active} = active ] || exit 3 ;; stop) echo broken >&2; exit 1 ;; esac\n`,
      { mode: 0o755 },
    );
    vi.stubEnv('PATH', `${bin}:${process.env['PATH']}`);
  }

  test('is read with its environment, its environment files and its expanded command line', async () => {
    const file = join(directory, 'etcd.env');
    writeFileSync(file, 'ETCD_INITIAL_CLUSTER=file\nOPTIONS="--name m3 --initial-cluster-state=existing"\n');
    systemctl(
      `LoadState=loaded\nExecStart={ path=/usr/bin/etcd ; argv[]=/usr/bin/etcd $OPTIONS --data-dir=\${DIR} ; ignore_errors=no ; pid=0 }\nEnvironment="ETCD_INITIAL_CLUSTER=unit file" DIR=/d\nEnvironmentFiles=${file} (ignore_errors=no)\nEnvironmentFiles=/none (ignore_errors=yes)\n`,
    );
    const service = unitService(UNIT);
    expect(await configOf(service)).toEqual({
      name: 'm3',
      dataDir: '/d',
      initialCluster: 'file',
      initialClusterState: 'existing',
    });
    await expect(service.stop(signal)).rejects.toThrow(/systemctl stop etcd-test.service: broken/);
    await service.start(signal);
    expect(readFileSync(join(directory, 'calls'), 'utf8')).toContain('start --no-block etcd-test.service');
  });

  test('is read with all environment files that match a glob pattern, as systemd does', async () => {
    writeFileSync(join(directory, 'etcd-1.env'), 'ETCD_NAME=m1\nETCD_INITIAL_CLUSTER=one\n');
    writeFileSync(join(directory, 'etcd-2.env'), 'ETCD_NAME=m2\n');
    systemctl(
      `LoadState=loaded\nExecStart={ argv[]=/usr/bin/etcd ; ignore_errors=no ; }\nEnvironment=ETCD_NAME=unit\nEnvironmentFiles=${directory}/etcd-*.env (ignore_errors=no)\n`,
    );
    const service = unitService(UNIT);
    expect(await configOf(service)).toMatchObject({ name: 'm2', initialCluster: 'one' });
    rmSync(join(directory, 'etcd-1.env'));
    rmSync(join(directory, 'etcd-2.env'));
    // systemd would not start it either.
    await expect(configOf(service)).rejects.toMatchObject({ code: 'refused' });
  });

  test('with a configuration file is read from that file only', async () => {
    const file = join(directory, 'etcd.yaml');
    writeFileSync(file, 'name: m3\ninitial-cluster: m3=u\ninitial-cluster-state: existing\n');
    systemctl(
      `ExecStart={ path=/usr/bin/etcd ; argv[]=/usr/bin/etcd --config-file ${file} --name=no ; ignore_errors=no ; }\n`,
      'activating',
    );
    const service = unitService(UNIT);
    expect(await configOf(service)).toMatchObject({
      name: 'm3',
      initialCluster: 'm3=u',
      initialClusterState: 'existing',
    });
    // Between two start attempts by systemd, the unit counts as running.
    expect(await service.isStarted(signal)).toBe(true);
  });

  test('is rejected if it does not exist or has no ExecStart', async () => {
    systemctl('LoadState=not-found\n', 'inactive');
    const service = unitService(UNIT);
    await expect(configOf(service)).rejects.toMatchObject({ code: 'refused' });
    writeFileSync(join(directory, 'show'), 'LoadState=loaded\n');
    await expect(configOf(service)).rejects.toMatchObject({ code: 'refused' });
    expect(await service.isStarted(signal)).toBe(false);
  });

  test('has a setting changed in its environment file, which keeps its mode', async () => {
    const file = join(directory, 'etcd.env');
    writeFileSync(file, 'ETCD_INITIAL_CLUSTER_STATE=new\n', { mode: 0o640 });
    systemctl(`ExecStart={ argv[]=/usr/bin/etcd ; ignore_errors=no ; }\nEnvironmentFiles=${file} (ignore_errors=no)\n`);
    const kept: string[] = [];
    const apply = (): Promise<string[]> =>
      applyEdits(
        unitService(UNIT),
        [{ flag: 'initial-cluster-state', value: 'existing' }],
        async (path) => kept.push(readFileSync(path, 'utf8')),
        signal,
      );
    expect(await apply()).toEqual([file]);
    expect(await apply()).toEqual([]);
    expect([...kept, readFileSync(file, 'utf8')]).toEqual(['ETCD_INITIAL_CLUSTER_STATE=new\n', 'ETCD_INITIAL_CLUSTER_STATE=existing\n']);
    expect(statSync(file).mode & 0o777).toBe(0o640);
  });

  test.each([
    ['Job=17\nSubState=dead', 'inactive', undefined],
    ['Job=\nSubState=running\nNRestarts=1', 'active', undefined],
    ['Job=\nResult=oom-kill', 'failed', 'was killed for lack of memory'],
  ])('with %j, which is %s, has the exit %s', async (show, active, exit) => {
    systemctl(`${show}\n`, active);
    expect(await unitService(UNIT).findExit(0, signal)).toBe(exit);
  });
});

test('the log since a start ends with its last line, although an older journalctl counts --lines from --since', async () => {
  const script = '#!/bin/sh\ncase "$*" in *--since*--lines* | *--lines*--since*) seq 400 ;; *) seq 1000 ;; esac\n';
  writeFileSync(join(directory, 'journalctl'), script, { mode: 0o755 });
  vi.stubEnv('PATH', `${directory}:${process.env['PATH']}`);
  const lines = await unitService(UNIT).readLog(signal, 1_000);
  expect([lines[0], lines.at(-1)]).toEqual(['601', '1000']);
});
