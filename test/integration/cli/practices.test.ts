// @programs etcd-3.6
/** Runs the commands of docs/zh-CN/practices.md on a real cluster, and checks that they print what the page shows. */
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { runCli } from '../../support/run-cli.ts';
import { startCluster, type Cluster } from '../../support/etcd/cluster.ts';
import { startReceiver } from '../../support/network/receiver.ts';
import { recordedOutput } from '../../support/recorded-output.ts';
import { type Example, exampleOf, missingLines } from '../../support/shown-output.ts';
import { BREAKS, initialClusterOf, joinFlags } from '../../support/etcd/member-replacement.ts';
import { removeDirectory, temporaryDirectory } from '../../support/watchdog.ts';

const PAGE = readFileSync(new URL('../../../docs/zh-CN/practices.md', import.meta.url), 'utf8');
const MIB = 1024 * 1024;

let directory: string;
let cluster: Cluster;
beforeAll(async () => {
  directory = temporaryDirectory('practices');
  cluster = await startCluster({ minor: '3.6', members: 3, quotaBackendBytes: 8 * MIB });
});
afterAll(async () => {
  await cluster?.stop();
  removeDirectory(directory);
});

const example = (prefix: string): Example => exampleOf(PAGE, prefix);

/** Replaces the hosts and directories of the page with those of the test. */
function localize(text: string): string {
  return cluster.members
    .reduce(
      (changed, { endpoint, peer }, index) =>
        changed.replaceAll(`http://10.0.0.${index + 1}:2379`, endpoint).replaceAll(`http://10.0.0.${index + 1}:2380`, peer),
      text,
    )
    .replaceAll('/var/backups/etcd', join(directory, 'backups'))
    .replaceAll('/var/lib/etcd', cluster.members[0]!.dataDir);
}

async function run(command: string, env: Readonly<Record<string, string>> = {}): Promise<{ code: number; text: string }> {
  const output = recordedOutput({ errWidth: Infinity });
  const code = await runCli(command.split(' '), {
    env: { ETCDCTL_ENDPOINTS: cluster.endpoints[0]!, ETCD_WARDEN_STATE_DIR: join(directory, 'state'), ETCD_WARDEN_SETTLE: '0s', ...env },
    output,
  });
  return { code, text: [...output.printed, ...output.errLines].join('\n') };
}

function expectShown({ command, output }: Example, { code, text }: { code: number; text: string }): void {
  const missing = missingLines(output.map(localize), text);
  expect({ command, code, missing }, text).toEqual({ command, code: 0, missing: [] });
}

async function expectRuns(prefix: string, env?: Readonly<Record<string, string>>): Promise<void> {
  const shown = example(prefix);
  expectShown(shown, await run(localize(shown.command), env));
}

// These tests run in order: the backup contains what was written after the NOSPACE recovery.
test('space exceeded: one command makes the cluster accept writes again', async () => {
  await cluster.exhaustQuota();
  for (const member of cluster.members) await cluster.raiseAlarm('NOSPACE', member);
  await cluster.etcdctl(['del', '--prefix', '/quota/']);
  await cluster.etcdctl(['del', '/none']);
  await expectRuns('defrag', { ETCD_WARDEN_EMERGENCY_KEEP_REVISIONS: '1' });
  expect(await cluster.etcdctl(['put', '/registry/configmaps/shop/banner', 'hello'])).toContain('OK');
});

test('a backup is taken and restored on every member', async () => {
  await expectRuns('backup');
  await Promise.all(cluster.members.map((member) => member.kill()));
  const shown = example('restore 2027');
  const command = localize(shown.command).replace(/ 2027\S+/, ' --latest');
  const [first] = cluster.members;
  const results = await Promise.all(
    cluster.members.map(({ name, dataDir }) => run(command.replace('--member m1', `--member ${name}`).replace(first!.dataDir, dataDir))),
  );
  for (const result of results) expectShown(shown, { ...result, text: result.text.replaceAll(/\/m\d\b/g, '/m1') });
  const flags = joinFlags(cluster, { ETCD_INITIAL_CLUSTER: initialClusterOf(cluster), ETCD_INITIAL_CLUSTER_STATE: 'existing' });
  await Promise.all(cluster.members.map((member) => member.restart({ flags })));
  await expectRuns('restore --check');
});

test('a member with a different cluster ID is diagnosed', async () => {
  await BREAKS['it was started as a new cluster']!(cluster.members[2]!, cluster, directory);
  await expectRuns('member replace m3 --dry-run');
});

test('a test notification reaches each receiver', async () => {
  const receiver = await startReceiver();
  const config = join(directory, 'config.yaml');
  const [, notify] = /```yaml\n([^]*?)```/.exec(PAGE)!;
  for (const name of ['dingtalk', 'feishu', 'wecom'])
    writeFileSync(join(directory, `notify-${name}-url`), `${receiver.url}/${name}`, { mode: 0o600 });
  const rest = { clusters: { main: { endpoints: cluster.endpoints } }, stores: { disk: { type: 'local', path: join(directory, 'disk') } } };
  const sections = Object.entries(rest).map(([name, section]) => `${name}: ${JSON.stringify(section)}\n`);
  writeFileSync(config, sections.join('') + notify!);
  try {
    const shown = example('notify test');
    expectShown(shown, await run(`${shown.command} --config ${config}`, { ETCDCTL_ENDPOINTS: '', CREDENTIALS_DIRECTORY: directory }));
    expect(receiver.heard).toHaveLength(3);
  } finally {
    await receiver.close();
  }
});
