// @programs etcd-3.6 versitygw
/** Runs the commands of a plan in a place that has neither the configuration nor the environment of the planning command. */
import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { generateIdentity, identityToRecipient } from 'age-encryption';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { partOf } from '../../../src/kubernetes/json.ts';
import { KEYS_DIR } from '../../../src/restore/plan/commands.ts';
import { startCluster } from '../../support/etcd/cluster.ts';
import { bitnamiManifest } from '../../support/kubernetes/statefulsets.ts';
import { run } from '../../support/processes.ts';
import { runWarden, WARDEN } from '../../support/run-warden.ts';
import { type Gateway, startGateway } from '../../support/stores/s3-gateway.ts';
import { removeDirectory, temporaryDirectory, stateDirectory } from '../../support/watchdog.ts';
import type { PlanJson } from '../../support/command-forms.ts';

const directory = temporaryDirectory('elsewhere');
const keys = join(directory, 'keys');
const config = join(directory, 'config.yaml');
let gateway: Gateway;
/** The store's address and credentials are only in the environment. */
let env: Record<string, string>;

beforeAll(async () => {
  await using cluster = await startCluster({ minor: '3.6', members: 1 });
  gateway = await startGateway();
  await gateway.createBucket('backups');
  const identity = await generateIdentity();
  mkdirSync(keys);
  const files = { 's3-access-key-id': gateway.accessKey, 's3-secret-access-key': gateway.secretKey, 'age-identity': identity };
  for (const [name, text] of Object.entries(files)) writeFileSync(join(keys, name), text);
  const main = { endpoints: cluster.endpoints, encryption: { recipients: [await identityToRecipient(identity)] } };
  writeFileSync(config, JSON.stringify({ clusters: { main }, stores: { offsite: { type: 's3', bucket: 'backups', prefix: 'a' } } }));
  env = { AWS_ENDPOINT_URL: gateway.endpoint, AWS_REGION: gateway.region, AWS_EC2_METADATA_DISABLED: 'true', CREDENTIALS_DIRECTORY: keys };
  const { code, stderr } = await runWarden(['backup', '--config', config], { env });
  if (code !== 0) throw new Error(stderr);
});

afterAll(async () => {
  await gateway?.stop();
  removeDirectory(directory);
});

async function plan(args: readonly string[], more: Record<string, string> = {}): Promise<PlanJson> {
  const result = await runWarden(['restore', '--latest', '--plan', '--json', '--config', config, ...args], { env: { ...env, ...more } });
  expect(result.code, result.stderr).toBe(0);
  return result.json<PlanJson>();
}

function paste(line: string): Promise<string> {
  writeFileSync(join(directory, 'etcd-warden'), `#!/bin/sh\nexec '${process.execPath}' '${WARDEN}' "$@"\n`, { mode: 0o755 });
  const bare = {
    PATH: `${directory}:${process.env['PATH']}`,
    HOME: directory,
    STATE_DIRECTORY: stateDirectory(),
    AWS_EC2_METADATA_DISABLED: 'true',
  };
  return run('sh', ['-c', line.replaceAll(KEYS_DIR, keys)], { env: bare });
}

test('a plan from a pod names the store and the keys, and replaces the data on the node', async () => {
  const dataDir = join(directory, 'etcd');
  const args = ['--platform', 'kubeadm', '--data-dir', dataDir];
  const { steps } = await plan(args, { KUBERNETES_SERVICE_HOST: '127.0.0.1' });
  const stepOf = (name: string): PlanJson['steps'][number] => steps.find((step) => step.name === name)!;
  expect(steps[0]!.notes[0]).toContain('s3-access-key-id, s3-secret-access-key, age-identity');
  const [certificates, ...read] = steps[0]!.commands[0]!.split(' && ');
  expect(certificates).toContain('ls /etc/kubernetes/pki/etcd/ca.crt ');
  expect(await paste(read.join(' && '))).toMatch(/^ready$/m);
  // The pod did not see this data.
  mkdirSync(join(dataDir, 'member/snap'), { recursive: true });
  expect(await paste(stepOf('restore').commands[0]!)).toContain(`old data: ${dataDir}.before-restore-`);
  expect(stepOf('check').commands[0]).toMatch(/ --endpoints .* --cacert \/etc\/kubernetes\/pki\/etcd\/ca.crt --cert /);
  expect(JSON.stringify(steps)).not.toContain(config);
});

test('the Jobs of a StatefulSet get the endpoint and the region from the environment of the planning command', async () => {
  const manifest = join(directory, 'etcd.yaml');
  writeFileSync(manifest, bitnamiManifest());
  const { jobs = [] } = await plan(['--manifest', manifest, '--image', 'etcd-warden', '--credentials', 'keys']);
  const [read, restore] = jobs.map(
    (job) => (partOf(job.manifest, 'spec', 'template', 'spec', 'containers') as { command: string[]; args: string[] }[])[0]!,
  );
  expect(restore!.args.join(' ')).toContain(`--s3-region ${gateway.region} --s3-endpoint ${gateway.endpoint}`);
  const args = read!.command.slice(read!.command.indexOf('export')).join(' ').replace('/tmp/etcd-warden', join(directory, 'state'));
  expect(await paste(`CREDENTIALS_DIRECTORY=${keys} etcd-warden ${args} > /dev/null && echo read`)).toMatch(/^read$/m);
});
