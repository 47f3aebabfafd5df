// @programs debian-root ip
/** systemd copies the certificates when the service starts. Each usual way to renew them must reach the running daemon. */
import { afterAll, beforeAll, expect, test } from 'vitest';
import { createCa } from '../support/network/certificates.ts';
import { ETCD_PKI, startEtcd, type SystemdEtcd } from '../support/nodes/systemd/etcd.ts';
import type { SystemdHost } from '../support/nodes/systemd/host.ts';
import { initAndStart, untilReady, untilSucceeds } from '../support/nodes/systemd/service.ts';
import { startSite, type Site } from '../support/nodes/systemd/site.ts';

const PKI = '/etc/client/pki';
const COMPANY_CA = '/home/ops/company-ca.pem';
const DELIVERED = '/run/credentials/etcd-warden.service';
const HAS_CURRENT_FILES = [
  `cmp ${DELIVERED}/etcd-ca.crt ${PKI}/ca.crt`,
  `cmp ${DELIVERED}/etcd-client.crt ${PKI}/member.crt`,
  `cmp ${DELIVERED}/etcd-client.key ${PKI}/member.key`,
].join(' && ');

let site: Site;
let host: SystemdHost;
let etcd: SystemdEtcd;

beforeAll(async () => {
  site = await startSite();
  host = await site.addHost('renewal');
  await site.installProduct(host);
  etcd = await startEtcd([host], { tls: true });
  await host.sh(`mkdir /etc/client; cp -r ${ETCD_PKI} /etc/client/first; ln -s first ${PKI}`);
  await host.write('/run/systemd/system/etcd-warden-renewal.timer.d/fast.conf', '[Timer]\nOnUnitInactiveSec=2s\nAccuracySec=1s\n');
  const tls = [`--cacert=${PKI}/ca.crt`, `--cert=${PKI}/member.crt`, `--key=${PKI}/member.key`];
  await host.write(COMPANY_CA, createCa('company').certificate);
  await initAndStart(host, [`--endpoints=${etcd.clientUrl(host)}`, ...tls], { env: { NODE_EXTRA_CA_CERTS: COMPANY_CA } });
});
afterAll(() => site.stop());

// The file stays missing, which must hold back none of the renewals below.
test("the daemon starts without a CA file that init took from root's shell, and the probe names the loss", async () => {
  await host.sh(`rm ${COMPANY_CA}`);
  await untilSucceeds(host, `grep -qx missing ${DELIVERED}/node-extra-ca-certs`);
  await untilReady(host);
  expect(await host.sh('etcd-warden config check --connect')).toContain('the file of NODE_EXTRA_CA_CERTS is gone');
});

/** Runs a script in /etc/client, where the directory `$new` has a new certificate, its key, and a bundle with one more CA. */
async function renew(script: string): Promise<void> {
  await etcd.renewCertificate(host);
  const prepare = `cd /etc/client; new=$(mktemp -d -p "$PWD"); cp ${ETCD_PKI}/* $new; cat >>$new/ca.crt`;
  await host.sh(`${prepare}; ${script}`, { input: `\n${createCa('next').certificate}` });
}

test.each([
  ['overwritten in place, as by kubeadm', 'cp $new/* pki/'],
  ['renamed over', 'mv $new/* pki/'],
  ['behind a link to their directory, which is swapped', 'ln -s $new next; mv -T next pki'],
  ['in a directory that is replaced', 'old=$(realpath pki); mv $old $old.old; mv $new $old'],
  ['replaced with links', 'ln -sf $new/* pki/'],
  ['links that are swapped', 'ln -sf $new/* pki/'],
  ['renewed only in the CA', 'mv $new/ca.crt pki/'],
  [
    'renewed long before their key',
    `mv $new/member.crt pki/; until cmp -s pki/member.crt ${DELIVERED}/etcd-client.crt; do sleep 1; done; mv $new/member.key pki/`,
  ],
])('the daemon gets certificates that are %s', async (_, script) => {
  await renew(script);
  await untilSucceeds(host, HAS_CURRENT_FILES);
  await untilReady(host);
});

test('a difference that no restart removes causes only one', async () => {
  const dropIn = '[Service]\nLoadCredential=etcd-ca.crt:/etc/etcd/pki/ca.crt\n';
  await host.write('/etc/systemd/system/etcd-warden.service.d/own.conf', dropIn);
  await host.sh('systemctl daemon-reload; systemctl restart etcd-warden');
  const compare = 'systemctl start etcd-warden-renewal etcd-warden; systemctl start etcd-warden';
  await host.sh(`${compare}; ${compare}`);
  const pid = await host.property('etcd-warden', 'MainPID');
  await host.sh(compare);
  expect(await host.property('etcd-warden', 'MainPID')).toBe(pid);
});

test('the timer stops with the daemon', async () => {
  await host.sh('systemctl stop etcd-warden');
  expect(await host.property('etcd-warden-renewal.timer', 'ActiveState')).toBe('inactive');
});
