// @programs etcd-3.6
/** Checks that the manual's samples of `list`, `status` and a restore plan are what the commands print. */
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { runCli } from '../../support/run-cli.ts';
import { startCluster, type Cluster } from '../../support/etcd/cluster.ts';
import { recordedOutput } from '../../support/recorded-output.ts';
import { exampleOf, normalize } from '../../support/shown-output.ts';
import { removeDirectory, temporaryDirectory } from '../../support/watchdog.ts';

let directory: string;
let cluster: Cluster;
beforeAll(async () => {
  directory = temporaryDirectory('samples');
  cluster = await startCluster({ minor: '3.6', members: 1 });
  const main = { endpoints: cluster.endpoints, retention: { keepDaily: 7, keepWithin: '2d' } };
  const stores = { disk: { type: 'local', path: join(directory, 'backups') } };
  writeFileSync(join(directory, 'config.yaml'), JSON.stringify({ stateDir: join(directory, 'state'), clusters: { main }, stores }));
  await cluster.etcdctl(['put', '/app/a', '1']);
  await run('backup');
  await run('backup --label before-upgrade');
  for (const key of ['/app/b', '/app/c']) await cluster.etcdctl(['put', key, '1']);
});
afterAll(async () => {
  await cluster?.stop();
  removeDirectory(directory);
});

/** @returns the output with the paths and addresses of the manual */
async function run(command: string): Promise<string> {
  const output = recordedOutput();
  const config = join(directory, 'config.yaml');
  await runCli(command.split(' '), { env: { ETCD_WARDEN_CONFIG: config }, output });
  return output.printed
    .join('\n')
    .replaceAll(` --config ${config}`, '')
    .replaceAll(join(directory, 'backups'), '/var/backups/etcd')
    .replaceAll(cluster.members[0]!.dataDir, '/var/lib/etcd')
    .replaceAll(cluster.members[0]!.endpoint, 'http://10.0.0.1:2379')
    .replaceAll(cluster.members[0]!.peer, 'http://10.0.0.1:2380');
}

test.each([
  { page: 'guides/backups.md', prefix: 'list', except: /^$/ },
  // This cluster has one member, and no drill has run.
  { page: 'guides/monitoring.md', prefix: 'status', except: /follower|^last successful drill/ },
  { page: 'guides/restore.md', prefix: 'restore --latest --plan', except: /^ +find / },
])('docs/$page shows what `$prefix` prints', async ({ page, prefix, except }) => {
  const { command, output } = exampleOf(readFileSync(new URL(`../../../docs/${page}`, import.meta.url), 'utf8'), prefix);
  const text = await run(prefix.startsWith('restore') ? `${command} --data-dir ${cluster.members[0]!.dataDir}` : command);
  // Long lines are wrapped at different words.
  const printed = normalize(text);
  const missing = output.filter((line) => !except.test(line) && !printed.includes(normalize(line)));
  expect(missing, text).toEqual([]);
});
