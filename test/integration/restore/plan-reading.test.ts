// @programs etcd-3.6 versitygw
/** Types the commands with which the hosts of a plan read the backup. */
import { generateKeyPairSync, randomBytes } from 'node:crypto';
import { globSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { command } from '../../../src/util/quote.ts';
import { type Cluster, startCluster } from '../../support/etcd/cluster.ts';
import { runWarden, WARDEN, type WardenResult } from '../../support/run-warden.ts';
import { startGateway } from '../../support/stores/s3-gateway.ts';
import { temporaryDirectory, stateDirectory } from '../../support/watchdog.ts';
import type { PlanJson } from '../../support/command-forms.ts';

let cluster: Cluster;
let directory: string;
const at = (name: string): string => join(directory, name);

beforeAll(async () => {
  directory = temporaryDirectory('plan-reading');
  writeFileSync(at('etcd-warden'), `#!/bin/sh\nexec ${command(process.execPath, WARDEN)} "$@"\n`, { mode: 0o755 });
  cluster = await startCluster({ minor: '3.6', members: 1 });
  await cluster.etcdctl(['put', 'key', randomBytes(30_000).toString('hex')]);
});
afterAll(() => cluster?.stop());

function attempt(line: string): Promise<WardenResult> {
  const env = {
    PATH: `${directory}:${process.env['PATH']}`,
    STATE_DIRECTORY: stateDirectory(),
    AWS_EC2_METADATA_DISABLED: 'true',
    AWS_SHARED_CREDENTIALS_FILE: at('credentials'),
  };
  return runWarden(['-c', line], { program: '/bin/sh', cwd: directory, env });
}

async function type(line: string): Promise<WardenResult> {
  const result = await attempt(line);
  expect(result.code, `${line}\n${result.stderr}`).toBe(0);
  return result;
}

async function planCommands(flags: string): Promise<{ check: string; restore: string }> {
  const { steps, members } = (await type(`etcd-warden restore --latest --plan --json ${flags}`)).json<PlanJson>();
  return { check: steps.find(({ name }) => name === 'prepare-hosts')!.commands[0]!, restore: members.at(-1)!.restore };
}

/** A second call repairs the copy. */
function flipByte(store: string): void {
  const [path] = globSync(at(`${store}/**/*.db.zst`));
  const bytes = readFileSync(path!);
  bytes[bytes.length - 20]! ^= 1;
  writeFileSync(path!, bytes);
}

test('the read check succeeds exactly if the restore finds an intact copy', async () => {
  const endpoints = `--endpoints ${cluster.endpoints[0]}`;
  await type(`etcd-warden backup ${endpoints} --to ./first --to ./second`);
  const { check, restore } = await planCommands(
    `${endpoints} --from ./first --from ./second --initial-cluster m1=http://127.0.0.1:2 --data-dir ./here`,
  );
  flipByte('first');
  expect((await type(check)).stdout).toBe('ready\n');
  expect((await attempt(check.replace('/dev/null', 'snapshot.db'))).code).toBe(13);

  flipByte('second');
  for (const line of [check, `${restore} ${endpoints}`]) expect((await attempt(line)).code, line).toBe(13);

  flipByte('second');
  await type(`${restore} ${endpoints}`);
});

test('another host uses the profile and the signing key of the same configuration, and works without it', async () => {
  await using gateway = await startGateway();
  await gateway.createBucket('backups');
  const { endpoint, region, accessKey, secretKey } = gateway;
  const { privateKey, publicKey } = generateKeyPairSync('ed25519');
  writeFileSync(at('key'), privateKey.export({ type: 'pkcs8', format: 'pem' }), { mode: 0o600 });
  writeFileSync(at('trusted'), publicKey.export({ type: 'spki', format: 'pem' }));
  writeFileSync(at('credentials'), `[backup]\naws_access_key_id = ${accessKey}\naws_secret_access_key = ${secretKey}\n`);
  const config = {
    stores: { offsite: { type: 's3', bucket: 'backups', endpoint, region, profile: 'backup' } },
    clusters: { main: { endpoints: cluster.endpoints, signing: { keyFile: at('key'), trusted: [at('trusted')] } } },
  };
  writeFileSync(at('my config.yaml'), JSON.stringify(config));
  await type("etcd-warden backup --config 'my config.yaml'");
  const { check, restore } = await planCommands(
    "--config 'my config.yaml' --from offsite --initial-cluster m2=http://peer.invalid:2380 --data-dir ./there",
  );
  expect(restore).toContain('--from s3://backups');

  await type(check);
  expect((await type(`${restore} --json`)).stdout).not.toContain('no signing.key');

  rmSync(at('my config.yaml'));
  expect((await type(`AWS_PROFILE=backup ${check}`)).stderr).not.toContain('warning');
  expect((await type(`AWS_PROFILE=backup ${restore} --endpoints ${cluster.endpoints[0]} --json`)).stdout).toContain('no signing.key');
});

test('another host skips the signature only of a backup that this host has verified, and whose copy lacks it', async () => {
  const { privateKey, publicKey } = generateKeyPairSync('ed25519');
  writeFileSync(at('later-key'), privateKey.export({ type: 'pkcs8', format: 'pem' }), { mode: 0o600 });
  writeFileSync(at('later-key.pub'), publicKey.export({ type: 'spki', format: 'pem' }));
  const backUp = `etcd-warden backup --endpoints ${cluster.endpoints[0]} --to ./signed-later --json`;
  const members = `--initial-cluster m1=${cluster.members[0]!.peer},m2=http://peer.invalid:2380 --data-dir ./peer`;
  const flags = `--endpoints ${cluster.endpoints[0]} --from ./signed-later --signing-trusted ./later-key.pub ${members}`;
  const { id } = (await type(backUp)).json<{ id: string }>();
  expect((await attempt(`etcd-warden restore ${id} --plan ${flags}`)).stderr).toContain('is not signed');

  await type('etcd-warden sign --from ./signed-later --signing-key-file ./later-key --yes');
  expect((await planCommands(flags)).restore.split(' ')).toEqual(expect.arrayContaining([id, '--accept-unsigned']));

  await type(`${backUp} --signing-key-file ./later-key`);
  const { restore } = await planCommands(flags);
  expect(restore).toContain('--signing-trusted');
  expect(restore).not.toContain('--accept-unsigned');
});
