// @programs etcd-3.6 versitygw
/** Runs the bundled CLI against an imitation of Google, as an operator would. */
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { partOf } from '../../../src/kubernetes/json.ts';
import type { RestorePlan } from '../../../src/restore/plan/types.ts';
import { startCluster, type Cluster } from '../../support/etcd/cluster.ts';
import { bitnamiManifest } from '../../support/kubernetes/statefulsets.ts';
import { until } from '../../support/processes.ts';
import { runWarden, startDaemon } from '../../support/run-warden.ts';
import { startGoogle, type Google } from '../../support/stores/google.ts';
import { temporaryDirectory } from '../../support/watchdog.ts';

let cluster: Cluster;
let google: Google;
/** A host in a company: Google's own host names, a proxy, and its CA. */
let env: Record<string, string>;
beforeAll(async () => {
  [cluster, google] = await Promise.all([startCluster({ minor: '3.6', members: 1 }), startGoogle()]);
  env = { ...google.env, HTTPS_PROXY: google.url, NODE_EXTRA_CA_CERTS: google.caFile, GOOGLE_SDK_NODE_LOGGING: 'all' };
  // The database exceeds 5 MiB, so that it is uploaded in parts.
  await cluster.fill({ keys: 1000, valueBytes: 10_000, prefix: '/data/', compressible: false });
});
afterAll(() => Promise.all([cluster?.stop(), google?.stop()]));

async function run(...args: readonly string[]): Promise<string> {
  const { code, stdout, stderr } = await runWarden(args, { env });
  expect(code, `${args.join(' ')}: ${stdout}\n${stderr}`).toBe(0);
  expect(stdout + stderr).not.toContain('ya29.');
  return stdout;
}

test('a backup at gs:// is taken, kept under a hold, pruned and restored without a key', async () => {
  const bucket = await google.createBucket('etcd');
  const to = ['--to', 'gs://etcd/production'];
  const backUp = async () => JSON.parse(await run('backup', ...to, '--endpoints', cluster.endpoints[0]!, '--json')) as { id: string };
  bucket.held = (await backUp()).id;
  await backUp();
  const keepOne = ['--keep-last', '1', ...['hourly', 'daily', 'weekly', 'monthly', 'yearly'].flatMap((unit) => [`--keep-${unit}`, '0'])];
  expect(await run('prune', ...to, ...keepOne)).toContain('hold');
  delete bucket.held;
  expect(await run('prune', ...to, ...keepOne)).toContain('1 of 2 removed');
  const dataDir = join(temporaryDirectory('restored'), 'etcd');
  await run('restore', 'latest', '--from', 'gs://etcd/production', '--data-dir', dataDir);
  expect(existsSync(join(dataDir, 'member/snap/db'))).toBe(true);
});

test('the Jobs of a StatefulSet get the address and the credentials file', async () => {
  const key = google.writeFile('key.json', google.tokens.serviceAccountKey);
  const source = ['--from', 'gs://etcd/production', '--gs-credentials-file', key];
  const target = ['--manifest', google.writeFile('etcd.yaml', bitnamiManifest()), '--image', 'etcd-warden'];
  const { jobs = [], steps } = JSON.parse(await run('restore', '--latest', '--plan', '--json', ...source, ...target)) as RestorePlan;
  const [container] = partOf(jobs[1]!.manifest, 'spec', 'template', 'spec', 'containers') as { args: string[] }[];
  expect(container!.args.join(' ')).toMatch(
    /--from gs:\/\/etcd\/production .*--gs-credentials-file \/etc\/etcd-restore\/gs-credentials-file/,
  );
  expect(JSON.stringify(steps)).toContain(`gs-credentials-file=${key}`);
});

test("the daemon's jobs get its credentials, and watch the bucket", async () => {
  const key = google.writeFile('key.json', google.tokens.serviceAccountKey);
  google.tokens.issued.length = 0;
  await using daemon = await startDaemon(
    { watch: true, stores: { shared: { type: 'gs', bucket: 'etcd' } } },
    { env: { ...env, GOOGLE_APPLICATION_CREDENTIALS: key } },
  );
  await until(
    async () => (await daemon.get('/metrics')).body.includes('cluster="production/default"'),
    () => daemon.output(),
  );
  expect(new Set(google.tokens.issued)).toEqual(new Set(['key']));
});
