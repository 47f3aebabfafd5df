// @programs debian-root ip etcd-3.6 kube-apiserver
/** The README's installation on a control plane: a real API server, whose encryption keys only root can read. */
import { generateKeyPairSync } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import type { Manifest } from '../../src/format/types.ts';
import { program, variants } from '../../tools/programs.ts';
import { configurationText, testKey } from '../support/kubernetes/encrypted-values.ts';
import { SHARED } from '../support/nodes/network.ts';
import { startEtcd } from '../support/nodes/systemd/etcd.ts';
import type { SystemdHost } from '../support/nodes/systemd/host.ts';
import { listBackups, untilReady, untilSucceeds } from '../support/nodes/systemd/service.ts';
import { type Site, startSite } from '../support/nodes/systemd/site.ts';
import { typeInTerminal } from '../support/nodes/tutorial.ts';
import { until } from '../support/processes.ts';

const README = readFileSync(join(import.meta.dirname, '../../README.md'), 'utf8').split('\n');
const KEYS = '/etc/kubernetes/enc/enc.yaml';
const ACCOUNT_KEY = '/etc/kubernetes/pki/sa.key';
const CURL = "curl --silent --fail-with-body --insecure -H 'Authorization: Bearer test-token' -H 'Content-Type: application/json'";
const SECRETS = 'https://127.0.0.1:6443/api/v1/namespaces/default/secrets';
const [KEY1, KEY2] = [testKey('aescbc', 'key1'), testKey('aescbc', 'key2')];

let site: Site;
beforeAll(async () => {
  site = await startSite();
  await site.network.copyIn(program('kube-apiserver'), `${SHARED}/bin/kube-apiserver`);
});
afterAll(() => site.stop());

function readmeLine(start: string): string {
  return README.find((line) => line.startsWith(`    ${start}`))!.trim();
}

async function installApiServer(host: SystemdHost): Promise<void> {
  const { privateKey } = generateKeyPairSync('ec', { namedCurve: 'P-256' });
  await host.write(ACCOUNT_KEY, privateKey.export({ type: 'sec1', format: 'pem' }), '600');
  await host.write('/etc/kubernetes/tokens.csv', 'test-token,admin,admin,system:masters\n', '600');
  await host.write(KEYS, configurationText([{ resources: ['secrets'], keys: [KEY1] }]), '600');
  const flags = [
    `--etcd-servers=http://${host.address}:2379`,
    `--advertise-address=${host.address}`,
    `--encryption-provider-config=${KEYS}`,
    '--token-auth-file=/etc/kubernetes/tokens.csv',
    '--service-cluster-ip-range=10.96.0.0/24',
    '--service-account-issuer=https://127.0.0.1',
    `--service-account-key-file=${ACCOUNT_KEY}`,
    `--service-account-signing-key-file=${ACCOUNT_KEY}`,
  ];
  const unit = `[Service]\nKillSignal=SIGKILL\nExecStart=${SHARED}/bin/kube-apiserver ${flags.join(' ')}\n`;
  await host.write('/etc/systemd/system/kube-apiserver.service', unit);
  await host.sh('chmod 700 /etc/kubernetes/enc; systemctl daemon-reload');
}

async function restartApiServer(host: SystemdHost): Promise<void> {
  await host.sh('systemctl restart kube-apiserver');
  await untilSucceeds(host, `${CURL} https://127.0.0.1:6443/readyz && ${CURL} https://127.0.0.1:6443/api/v1/namespaces/default`);
}

async function createSecret(host: SystemdHost, name: string): Promise<void> {
  await host.sh(`${CURL} ${SECRETS} --data '${JSON.stringify({ metadata: { name }, stringData: { password: 'blue' } })}'`);
}

/** Waits for a backup that has started after this call. */
async function waitForScheduledBackup(host: SystemdHost): Promise<Manifest> {
  const sinceMs = Date.now();
  const readNewest = async (): Promise<Manifest> =>
    JSON.parse(await host.sh('cat "$(ls /srv/backups/main/2*.r*.json | tail -1)"')) as Manifest;
  await until(async () => Date.parse((await readNewest()).time) > sinceMs, 'no scheduled backup', { timeoutMs: 180_000, everyMs: 1_000 });
  return readNewest();
}

describe.each(variants([{ name: 'script', flags: '--yes', stored: 'no' }], [{ name: 'terminal', flags: '', stored: 'yes' }]))(
  'after init in a $name',
  ({ name, flags, stored }) => {
    let host: SystemdHost;
    const type = (line: string): Promise<string> => typeInTerminal(host, line, {}, () => undefined);

    beforeAll(async () => {
      host = await site.addHost(name);
      await site.installProduct(host);
      await startEtcd([host], { minor: '3.6' });
      await installApiServer(host);
      await restartApiServer(host);
      await createSecret(host, 'first');
      await type(`${readmeLine('etcd-warden init')} --schedule '*/10 * * * * *' --max-age 1h ${flags}`);
      await type(readmeLine('systemctl daemon-reload'));
    });
    afterAll(() => host.powerOff());

    test('the service takes scheduled backups, and tests the keys', async () => {
      const { kubernetes } = await waitForScheduledBackup(host);
      expect(kubernetes).toMatchObject({ configuration: { path: KEYS, stored }, keys: [{ provider: 'aescbc', key: 'key1' }] });
      expect(JSON.stringify(kubernetes)).not.toMatch(/untried|fault/);
      await untilReady(host);
      // Only the backup of host files needs the permission to read every file.
      expect((await host.property('etcd-warden', 'AmbientCapabilities')) !== '').toBe(stored === 'yes');
    });

    test('the service follows a key rotation', async () => {
      await host.write(`${KEYS}.new`, configurationText([{ resources: ['secrets'], keys: [KEY2, KEY1] }]), '600');
      await host.sh(`mv ${KEYS}.new ${KEYS}`);
      await restartApiServer(host);
      // A service that stores host files reads the original, and has no credential.
      if (stored === 'no') await untilSucceeds(host, 'grep -q key2 /run/credentials/etcd-warden.service/encryption-config*');
      await createSecret(host, 'second');
      const { kubernetes } = await waitForScheduledBackup(host);
      expect(kubernetes?.keys).toHaveLength(2);
      expect(JSON.stringify(kubernetes)).not.toMatch(/untried|fault/);
    });

    test('a scheduled backup brings back a deleted Secret that is newer than the backup of init', async () => {
      await host.sh(`systemctl stop etcd-warden; ${CURL} -X DELETE ${SECRETS}/second`);
      expect((await listBackups(host)).length).toBeGreaterThan(2);
      expect(await host.succeeds(`${CURL} ${SECRETS}/second`)).toBe(false);
      await host.sh('systemctl stop kube-apiserver etcd');
      await type('etcd-warden restore --latest --from /srv/backups --data-dir /var/lib/etcd/default --replace');
      await host.sh('systemctl start etcd');
      await restartApiServer(host);
      expect(JSON.parse(await host.sh(`${CURL} ${SECRETS}/second`))).toMatchObject({ data: { password: btoa('blue') } });
      expect(await host.sh('etcdctl get /registry/secrets/default/second')).toContain('k8s:enc:aescbc:v1:key2:');
    });
  },
);
