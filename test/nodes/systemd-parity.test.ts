// @programs debian-root ip etcd-3.6
/**
 * Runs the same commands as root and in the unit, on a control plane with Debian's layout, aescbc and private settings.
 * etcd's disk is a mount below a closed directory, and nearly full.
 */
import { readFileSync } from 'node:fs';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { configurationText, encryptedValue, testKey } from '../support/kubernetes/encrypted-values.ts';
import { differencesOf, linesOf } from '../support/nodes/parity.ts';
import { ETCD_PKI, startEtcd } from '../support/nodes/systemd/etcd.ts';
import type { SystemdHost } from '../support/nodes/systemd/host.ts';
import { runInUnit } from '../support/nodes/systemd/in-unit.ts';
import { type Site, startSite } from '../support/nodes/systemd/site.ts';

const DATA = '/var/lib/etcd/default';
const TLS = `--cacert ${ETCD_PKI}/ca.crt --cert ${ETCD_PKI}/member.crt --key ${ETCD_PKI}/member.key`;
const KEYS_FILE = '/etc/kubernetes/encryption.yaml';
const KEY = testKey('aescbc', 'key1');
const SECRET = '/registry/secrets/default/one';
const PLAIN = Buffer.from(JSON.stringify({ apiVersion: 'v1', kind: 'Secret', metadata: { name: 'one', namespace: 'default' } }));
/** Only the command line of the API server matters here, so perl stands in for it. */
const API_SERVER = [
  '/usr/local/bin/kube-apiserver -e sleep --',
  '--etcd-servers=https://127.0.0.1:2379',
  `--etcd-certfile=${ETCD_PKI}/member.crt`,
  `--encryption-provider-config=${KEYS_FILE}`,
].join(' ');

/** The allowed differences, by their row in docs/reference/systemd.md. */
const DIFFERENCES: Readonly<Record<string, RegExp>> = {
  'the size and growth of the WAL': /\.member-disk-low\.(?:measured|remedy|steps\.notes):/,
  'private settings that are not recorded': /\.members\.measured:/,
  'private certificate files': /\.certificates\.measured:/,
};
/** These follow the load of the host. The steps at the top repeat those of the findings. */
const VOLATILE = /^\w+ \.(?:checks\.leadership|stall|steps)\./;

let site: Site;
let host: SystemdHost;
beforeAll(async () => {
  site = await startSite();
  host = await site.addHost('one');
  await site.installProduct(host);
  await host.sh(`mkdir ${DATA}; mount -t tmpfs -o size=300m,mode=700,uid=$(id -u etcd) disk ${DATA}`);
  await startEtcd([host], { minor: '3.6', tls: true });
  await host.write(KEYS_FILE, configurationText([{ resources: ['secrets'], keys: [KEY] }]), '600');
  await host.write('/etc/systemd/system/kube-apiserver.service', `[Service]\nExecStart=${API_SERVER}\n`);
  await host.sh('ln -s /usr/bin/perl /usr/local/bin/kube-apiserver; systemctl daemon-reload; systemctl start kube-apiserver');
  await host.sh(`etcdctl ${TLS} put ${SECRET}`, { input: encryptedValue(KEY, SECRET, PLAIN) });
  await host.sh(`
    echo ETCD_AUTO_COMPACTION_RETENTION=168h >>/etc/default/etcd; chmod 600 /etc/default/etcd; systemctl restart etcd
    for key in {kept,gone}{1..10}; do head -c 1000000 /dev/zero | etcdctl ${TLS} put $key; done
    etcdctl ${TLS} del --prefix gone; etcdctl ${TLS} compact --physical 23
    curl --silent --data '{"key":"YQ=="}' ${TLS} 'https://127.0.0.1:2379/v3/kv/put?[1-1100]' >/dev/null
    etcd-warden init --yes --to /srv/backups --allow-single-member --min-free 5MiB --min-gain 5MiB --free-share 20%
    fallocate -l $(( $(df -B1 --output=avail ${DATA} | tail -1) - 8000000 )) ${DATA}/other`);
});
afterAll(() => site.stop());

/** @returns what the service has reported, and the differences from root */
async function compare(command: string): Promise<{ readonly report: string; readonly differences: readonly string[] }> {
  const ofRoot = linesOf(JSON.parse((await host.attempt(`etcd-warden ${command} --json`)).stdout), '');
  const installed = linesOf(JSON.parse(await runInUnit(host, `${command} --json`)), '');
  return { report: installed.join('\n'), differences: differencesOf(ofRoot, installed).filter((line) => !VOLATILE.test(line)) };
}

test('the service takes the same backup as root', async () => {
  const { report, differences } = await compare('backup');
  expect(differences).toEqual([]);
  expect(report).toContain('.kubernetes.keys.tried: 1');
});

test('the service plans the same maintenance as root', async () => {
  const { report, differences } = await compare('maintain --dry-run');
  expect(differences).toEqual([]);
  expect(report).toContain('etcd is set to keep 7d');
  expect(report).toMatch(/has 7\.\d+ MiB free on its disk, and the copy of its database needs/);
});

test("the service's diagnosis differs from root's only as the manual says", async () => {
  const { report, differences } = await compare('doctor');
  expect(report).toMatch(/has 7\.\d+ MiB of 300 MiB free; the next two WAL files need/);
  expect(report).toContain('settings not checked from here; WAL size not measured');
  expect(report).toContain('member.crt, which this user may not read');
  const rowOf = (line: string): string => Object.keys(DIFFERENCES).find((row) => DIFFERENCES[row]!.test(line)) ?? line;
  expect(new Set(differences.map(rowOf))).toEqual(new Set(Object.keys(DIFFERENCES)));

  const manual = readFileSync(new URL('../../docs/reference/systemd.md', import.meta.url), 'utf8');
  for (const row of Object.keys(DIFFERENCES)) expect(manual).toContain(`\n| ${row}`);
});
