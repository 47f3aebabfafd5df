// @programs etcd-3.7
/** Without a configuration file, every cluster is named `default`, so one copy to the wrong directory mixes two clusters. */
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, expect, test } from 'vitest';
import { runCli } from '../../support/run-cli.ts';
import { startCluster } from '../../support/etcd/cluster.ts';
import { recordedOutput } from '../../support/recorded-output.ts';
import { initialClusterOf, newSites } from '../../support/restore/restored-cluster.ts';
import { removeDirectory, temporaryDirectory } from '../../support/watchdog.ts';

const directory = temporaryDirectory('two-clusters');
const [ours, theirs] = [join(directory, 'ours'), join(directory, 'theirs')];
afterAll(() => removeDirectory(directory));

async function warden(...args: string[]) {
  const output = recordedOutput();
  const code = await runCli([...args, '--state-dir', join(directory, 'state')], { env: { PATH: process.env['PATH'] }, output });
  return { code, stdout: output.printed.join('\n'), stderr: output.errLines.join('\n') };
}

const backup = async (to: string, endpoint: string, ...more: string[]): Promise<string> => {
  const { code, stdout } = await warden('backup', '--to', to, '--endpoints', endpoint, '--json', ...more);
  expect(code).toBe(0);
  return (JSON.parse(stdout) as { id: string }).id;
};

test('a backup copied next to those of a different cluster is reported, and backups of the right cluster continue', async () => {
  await using clusters = await (async () => {
    const [a, b] = await Promise.all([startCluster({ minor: '3.7', members: 1 }), startCluster({ minor: '3.7', members: 1 })]);
    return { a, b, [Symbol.asyncDispose]: async () => void (await Promise.all([a.stop(), b.stop()])) };
  })();
  const [a, b] = [clusters.a.endpoints[0]!, clusters.b.endpoints[0]!];
  const first = await backup(ours, a);
  const foreign = await backup(theirs, b);
  // `latest` refers to --from, although --to has a newer backup.
  const second = await backup(ours, a);
  const copied = await warden('copy', 'latest', '--from', theirs, '--to', ours);
  expect(copied).toMatchObject({ code: 0, stdout: expect.stringMatching(new RegExp(`${foreign}.*copied`)) });
  expect(copied.stderr).toContain('backups of a different cluster with the same name');

  const third = await backup(theirs, b);
  await warden('copy', third, '--from', theirs, '--to', ours);
  const [site] = await newSites(1, join(directory, 'sites'));
  const target = ['--data-dir', site!.dataDir, '--initial-cluster', initialClusterOf([site!])];
  const exported = join(directory, 'exported.db');
  const now = new Date().toISOString();
  for (const args of [
    ['restore', '--latest', ...target],
    ['restore', '--latest', '--plan', ...target],
    ['restore', '--at', now, ...target],
    ['export', 'latest', exported],
    ['export', now, exported],
    ['export', 'latest', exported, '--at', now],
    ['copy', 'latest', '--to', join(directory, 'usb')],
    ['get', 'latest', 'k', '--raw'],
    ['get', now, 'k'],
    ['get', 'latest', 'k', '--at', now],
    ['history', 'latest', 'k', '--values'],
    ['diff', first, 'latest', '--values'],
  ]) {
    const { code, stderr } = await warden(...args, '--from', ours);
    expect({ args, code, stderr }).toEqual({ args, code: 14, stderr: expect.stringMatching(`${third}[^]*${second}`) as string });
  }
  const { stdout: refusal } = await warden('export', 'latest', exported, '--from', ours, '--json');
  for (const id of [second, third]) expect(refusal).toContain(`run \`etcd-warden export ${id} ${exported} --from ${ours}`);
  expect([existsSync(site!.dataDir), existsSync(exported)]).toEqual([false, false]);
  expect(await warden('export', second, exported, '--from', ours)).toMatchObject({ code: 0 });
  for (const args of [['keys'], ['show'], ['diff', first]]) expect((await warden(...args, 'latest', '--from', ours)).code).toBe(0);
  const verified = await warden('verify', 'latest', '--from', ours);
  expect([verified.code, `${verified.stdout}${verified.stderr}`]).toEqual([0, expect.stringContaining('would refuse')]);
  const plan = await warden('restore', third, '--plan', '--from', ours, ...target);
  expect(`${plan.stdout}${plan.stderr}`).toMatch(new RegExp(`${third} MAY BE FROM A DIFFERENT CLUSTER[^]*${second}`));

  // Without a source, `recover` goes on. A disk of the accepted cluster comes before the other cluster's backup.
  const own = clusters.a.members[0]!;
  const newestIn = async (dataDir: string): Promise<unknown> => {
    const { stdout } = await warden(
      'recover',
      '--plan',
      '--from',
      ours,
      '--endpoints',
      'http://127.0.0.1:1',
      '--data-dir',
      dataDir,
      '--json',
    );
    return (JSON.parse(stdout) as { newest?: { sources: unknown[] } }).newest?.sources[0] ?? stdout;
  };
  expect(await newestIn(site!.dataDir)).toMatchObject({ kind: 'backup', name: third });
  expect(await newestIn(own.dataDir)).toMatchObject({ kind: 'disk', place: own.dataDir });

  const accepted = await warden('accept-cluster', '--from', ours, '--endpoints', a);
  expect(accepted).toMatchObject({ code: 0, stdout: expect.stringMatching(/^the running cluster \w+ is accepted/) });
  const newest = await backup(ours, a);
  expect((await warden('show', 'latest', '--from', ours)).stdout).toContain(newest);
  expect(first).not.toBe(second);
}, 120_000);
