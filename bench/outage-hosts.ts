/**
 * Times commands against three members with mutual TLS, of which two are powered off: packets to their addresses get
 * no response. outage.ts starts this script in an empty network namespace.
 */
import { networkInterfaces } from 'node:os';
import { join } from 'node:path';
import { writeCertificates } from '../test/support/network/certificates.ts';
import { run, startProcess, until } from '../test/support/processes.ts';
import { removeDirectory, temporaryDirectory } from '../test/support/watchdog.ts';
import { program } from '../tools/programs.ts';
import { verdict } from './bounds.ts';
import { measure, table } from './measure.ts';
import { EXECUTABLE } from './warden.ts';

const HOSTS = ['192.0.2.1', '192.0.2.2', '192.0.2.3'];
const DOCTOR_SECONDS = 10;
const BACKUP_SECONDS = 7;

if (Object.keys(networkInterfaces()).length > 0)
  throw new Error('this script needs an empty network namespace: run `npm run bench -- outage`');
const ip = (args: string): Promise<unknown> => run(program('ip'), args.split(' '));
await ip('link set lo up');
// Nothing is behind this link.
await ip('link add wire type veth peer name void');
for (const link of ['wire', 'void']) await ip(`link set ${link} up`);
for (const host of HOSTS) await ip(`address add ${host}/32 dev lo`);
await ip(`route add 192.0.2.0/24 dev wire src ${HOSTS[0]}`);

const work = temporaryDirectory('bench');
const { authority, write, tls } = writeCertificates(work);
const { certFile, keyFile } = write('member', authority.issue({ commonName: 'member', names: HOSTS }));
const urls = HOSTS.map((host) => `https://${host}:2379`);
const peers = HOSTS.map((host, index) => `m${index + 1}=https://${host}:2380`).join(',');
const members = HOSTS.map((host, index) =>
  startProcess(program('etcd', '3.6'), [
    `--name=m${index + 1}`,
    `--data-dir=${join(work, `m${index + 1}`)}`,
    `--initial-cluster=${peers}`,
    ...['listen', 'advertise'].map((flag) => `--${flag}-client-urls=${urls[index]}`),
    ...['listen', 'initial-advertise'].map((flag) => `--${flag}-peer-urls=https://${host}:2380`),
    ...['--', '--peer-'].flatMap((start) => [
      `${start}cert-file=${certFile}`,
      `${start}key-file=${keyFile}`,
      `${start}trusted-ca-file=${tls.caFile}`,
      `${start}client-cert-auth`,
    ]),
  ]),
);
const env = { ETCDCTL_CACERT: tls.caFile, ETCDCTL_CERT: tls.certFile!, ETCDCTL_KEY: tls.keyFile! };
const wardenEnv = { ...env, ETCD_WARDEN_STATE_DIR: join(work, 'state') };
const etcdctl = (...args: string[]): Promise<string> =>
  measure(program('etcdctl', '3.6'), ['--endpoints', urls[0]!, ...args], env).then(
    ({ stdout }) => stdout,
    () => '',
  );
const store = ['--to', join(work, 'store')];
await until(async () => (await etcdctl('put', 'key', 'value')).includes('OK'), 'the cluster did not start');
await measure(EXECUTABLE, ['backup', '--endpoints', urls.join(), ...store], wardenEnv);

for (const index of [1, 2]) {
  // With a known MAC address, the kernel does not report the host as unreachable. This is how a host behind a router looks.
  await ip(`neighbor add ${HOSTS[index]} lladdr 02:00:00:00:00:0${index} dev wire`);
  await ip(`address del ${HOSTS[index]}/32 dev lo`);
  members[index]!.kill('SIGKILL');
}
await until(async () => (await etcdctl('endpoint', 'status')).includes('no leader'), 'the survivor still has a leader');

const rows: string[][] = [];
let isWithinLimits = true;
for (const [args, limit, exitCode] of [
  [['doctor', ...store], DOCTOR_SECONDS, 15],
  [['status', ...store], DOCTOR_SECONDS, 1],
  [['member', 'list'], DOCTOR_SECONDS, 0],
  [['restore', 'latest', '--plan', '--data-dir', '/var/lib/etcd', ...store], DOCTOR_SECONDS, 0],
  [['backup', ...store], BACKUP_SECONDS, 0],
] as const) {
  const row = [`\`${args.filter((arg) => !store.includes(arg)).join(' ')}\``];
  for (const endpoints of [urls, urls.slice(0, 1)]) {
    const { seconds } = await measure(EXECUTABLE, [...args, '--endpoints', endpoints.join()], wardenEnv, [exitCode]);
    row.push(verdict(seconds, limit));
    isWithinLimits &&= seconds <= limit;
  }
  rows.push(row);
}
console.log(table(['command', 'all endpoints, s', 'only the survivor, s'], rows));
await members[0]!.stop();
removeDirectory(work);
process.exitCode = isWithinLimits ? 0 : 1;
