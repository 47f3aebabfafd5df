/** Executes the plan that `restore --plan` prints, as an operator would in a shell. */
import { chmodSync, mkdirSync, symlinkSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { type EtcdMinor, program } from '../../../tools/programs.ts';
import type { Cluster } from '../etcd/cluster.ts';
import { run, type Running, startProcess } from '../processes.ts';
import { connect, type Rpc, type TlsFiles } from '../etcd/rpc.ts';
import { WARDEN } from '../run-warden.ts';
import type { PlanJson } from '../command-forms.ts';

export interface Shell {
  /** A directory for backups. */
  readonly store: string;
  paste(line: string): Promise<string>;
  launch(line: string): Running;
}

/**
 * Simulates a host with etcd-warden and the given etcd version.
 * @param home receives the files that the commands write to /var/tmp
 */
export function shellWith(minor: EtcdMinor, home: string): Shell {
  const bin = join(home, 'bin');
  mkdirSync(bin, { recursive: true });
  symlinkSync(program('etcd', minor), join(bin, 'etcd'));
  writeFileSync(join(bin, 'etcd-warden'), `#!/bin/sh\nexec ${process.execPath} ${WARDEN} "$@"\n`);
  chmodSync(join(bin, 'etcd-warden'), 0o755);
  const env = { PATH: `${bin}:${process.env['PATH']}`, HOME: home, STATE_DIRECTORY: join(home, 'state') };
  const moved = (line: string): string => line.replaceAll(/\/var\/tmp\/etcd-warden-restore-[0-9a-f]+/gu, join(home, 'carried'));
  return {
    store: join(home, 'store'),
    paste: (line) => run('bash', ['-e', '-o', 'pipefail', '-c', moved(line)], { env, timeoutMs: 120_000 }),
    launch: (line) => startProcess('bash', ['-c', `exec ${moved(line)} --log-level=warn`], { env }),
  };
}

export interface PrintedPlan extends Pick<PlanJson, 'steps' | 'members' | 'source'> {
  readonly newest: {
    readonly why: string;
    readonly sources: readonly { readonly kind: string; readonly name: string; readonly revision: string }[];
  };
}

/** @param flags the flags needed to reach the members */
export async function runbookFor(cluster: Cluster, { paste, store }: Shell, flags = ''): Promise<PrintedPlan> {
  const data = join(dirname(cluster.members[0]!.dataDir), '{member}');
  const args = `--plan --json --platform plain --from ${store} --endpoints ${cluster.endpoints.join(',')} --data-dir '${data}'`;
  return JSON.parse(await paste(`etcd-warden recover ${args} ${flags}`)) as PrintedPlan;
}

/** Plans the restore of the data that the runbook has found, for hosts on which `recover` is not run. */
export async function planOfSurvivor(cluster: Cluster, { paste, store }: Shell, { newest }: PrintedPlan, flags = ''): Promise<PrintedPlan> {
  const { dataDir } = cluster.members.find(({ name }) => name === newest.sources[0]!.name)!;
  const where = `--from ${store} --endpoints ${cluster.endpoints.join(',')} --data-dir '${join(dirname(dataDir), '{member}')}'`;
  return JSON.parse(
    await paste(`etcd-warden restore --from-data-dir ${dataDir} --plan --json --platform plain ${where} ${flags}`),
  ) as PrintedPlan;
}

export interface FollowedPlan extends AsyncDisposable {
  /** A connection to the first member. */
  readonly rpc: Rpc;
}

/**
 * Runs the plan up to and including the check of the restored cluster, which must succeed.
 * @param options.stop stops any etcd that is still running, for which the plan has no command
 */
export async function follow(
  { steps, members }: PrintedPlan,
  { paste, launch }: Shell,
  { stop, tls }: { readonly stop?: () => Promise<void>; readonly tls?: TlsFiles } = {},
): Promise<FollowedPlan> {
  const started: Running[] = [];
  const stopAll = async (): Promise<void> => {
    await Promise.all(started.map((each) => each.stop()));
  };
  try {
    for (const { name, commands } of steps) {
      if (name === 'stop-etcd') await stop?.();
      if (name === 'start-clients') break;
      for (const line of commands)
        if (name === 'start-etcd') started.push(launch(line));
        else await paste(line);
    }
  } catch (error) {
    await stopAll();
    throw error;
  }
  const rpc = connect(members[0]!.clientUrls[0]!, { tls });
  return {
    rpc,
    async [Symbol.asyncDispose]() {
      rpc.close();
      await stopAll();
    },
  };
}
