// @programs etcd-3.6
/** Tests a member whose data was silently corrupted. */
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { runInProcess, type CliResult } from '../../support/run-in-process.ts';
import { type Cluster, startCluster } from '../../support/etcd/cluster.ts';
import type { Member } from '../../support/etcd/member.ts';
import { changeValue } from '../../support/etcd/member-replacement.ts';
import { removeDirectory, temporaryDirectory } from '../../support/watchdog.ts';

interface AdviceJson {
  readonly findings?: readonly { readonly code: string }[];
  readonly steps: readonly { readonly commands: readonly string[] }[];
}

describe('a member whose data differs from the others', () => {
  let cluster: Cluster;
  let directory: string;
  let wrong: Member;
  let newest: string;
  const warden = (...args: string[]): Promise<CliResult> => runInProcess([...args, '--endpoints', cluster.endpoints.join(',')]);
  const from = (): string[] => ['--from', join(directory, 'backups')];

  beforeAll(async () => {
    directory = temporaryDirectory('wrong-data');
    cluster = await startCluster({ minor: '3.6', members: 3 });
    await cluster.fill({ keys: 50, valueBytes: 100 });
    wrong = (await cluster.followers())[1]!;
    await changeValue(wrong, cluster);
    await warden('backup', '--to', join(directory, 'backups'), '--proof-members', 'all');
    newest = (await warden('show', 'latest', ...from(), '--json')).json<{ id: string }>().id;
  });
  afterAll(async () => {
    await cluster?.stop();
    removeDirectory(directory);
  });

  test('is named by status and doctor, which print the command that replaces it', async () => {
    for (const command of ['status', 'doctor']) {
      const { steps } = (await warden(command, ...from(), '--json')).json<AdviceJson>();
      const commands = steps.flatMap((step) => step.commands).filter((line) => line.includes('member replace'));
      expect(commands, command).toEqual([expect.stringContaining(`etcd-warden member replace ${wrong.name} `)]);
    }
  });

  test('can be replaced, while a healthy member cannot', async () => {
    for (const { name } of cluster.members) {
      const { code, stdout } = await warden('member', 'replace', name, '--dry-run');
      expect([name, code], stdout).toEqual([name, name === wrong.name ? 0 : 14]);
      expect(stdout).toMatch(name === wrong.name ? /broken \(different-data\)/ : /refused \(not-broken\)/);
    }
  });

  test('does not make the backup of the others suspect, and a restore uses that backup with a note', async () => {
    const { stdout, stderr } = await warden('restore', '--latest', '--plan', ...from());
    const text = `${stdout}\n${stderr}`.replaceAll(/\s+/g, ' ');
    expect(text).toContain(`backup ${newest}`);
    expect(text).toContain(`${wrong.name} had different data; this backup has the data of the majority`);
  });
});
