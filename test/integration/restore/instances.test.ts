// @programs etcd-3.6 ip
/**
 * One host with the etcd of a control plane, in its own mount namespace and behind TLS, and later a gateway's etcd. The
 * host has its own network, processes, /etc and /var/lib, because the commands get no endpoints.
 */
import { spawnSync } from 'node:child_process';
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import type { LossAccount } from '../../../src/restore/loss/account/types.ts';
import type { RestorePlan } from '../../../src/restore/plan/types.ts';
import { program } from '../../../tools/programs.ts';
import { podOf } from '../../support/fake-host.ts';
import { createCa } from '../../support/network/certificates.ts';
import { COMPILE_CACHE, WARDEN } from '../../support/run-warden.ts';
import { removeDirectory, temporaryDirectory } from '../../support/watchdog.ts';
import { canMount } from '../store/run-child.ts';

const PKI = '/etc/kubernetes/pki/etcd';
const CONTROL_PLANE = [
  'etcd',
  '--name=cp1',
  '--data-dir=/var/lib/etcd',
  '--listen-client-urls=https://127.0.0.1:2379',
  '--advertise-client-urls=https://127.0.0.1:2379',
  '--client-cert-auth',
  `--trusted-ca-file=${PKI}/ca.crt`,
  `--cert-file=${PKI}/server.crt`,
  `--key-file=${PKI}/server.key`,
];
// Both clusters have the default peer URL and token, and therefore the same IDs.
const GATEWAY =
  'etcd --name=gw --data-dir=/var/lib/gw --listen-client-urls=http://127.0.0.1:12379 --advertise-client-urls=http://127.0.0.1:12379 --listen-peer-urls=http://127.0.0.1:12380';

const SCRIPT = `
  set -e; ip link set lo up
  mount --bind etc /etc; mount -t tmpfs lib /var/lib; mkdir /var/lib/etcd /var/lib/moved
  run() { name=$1; shift; "$NODE" "$WARDEN" "$@" >"$name.out" 2>"$name.err" && echo 0 >"$name.code" || echo $? >"$name.code"; }
  put() { for try in $(seq 60); do etcdctl --command-timeout=2s put "$@" >/dev/null 2>&1 && return; sleep 0.2; done; exit 1; }
  tls="--cacert ${PKI}/ca.crt --cert ${PKI}/healthcheck-client.crt --key ${PKI}/healthcheck-client.key"
  unshare -m sh -c 'mount --bind /var/lib/moved /var/lib/etcd; exec ${CONTROL_PLANE.join(' ')}' 2>cp1.log & cp1=$!
  put /registry/configmaps/a/b x --endpoints https://127.0.0.1:2379 $tls
  run backup backup --to ./kubernetes
  run elsewhere status --endpoints https://127.0.0.1:2379
  mv ${PKI}/healthcheck-client.crt .; mv ${PKI}/server.key .
  run no-certificate status
  mv healthcheck-client.crt server.key ${PKI}

  ${GATEWAY} 2>gw.log & gw=$!
  put /registry/tenant x --endpoints 127.0.0.1:12379
  run gateway-backup backup --to ./gateway --endpoints 127.0.0.1:12379
  run several status
  run gateway restore --latest --plan --json --from ./gateway --endpoints 127.0.0.1:12379
  run unknown recover --plan --json --from ./kubernetes

  cp /etc/kubernetes/manifests/etcd.yaml kept.yaml; sed -i 's#/var/lib/moved#/var/lib/next#' /etc/kubernetes/manifests/etcd.yaml
  run conflict restore --latest --plan --from ./kubernetes
  cp kept.yaml /etc/kubernetes/manifests/etcd.yaml

  put /registry/configmaps/a/later x --endpoints https://127.0.0.1:2379 $tls
  kill $cp1; wait $cp1 || true
  run runbook recover --plan --json --from ./kubernetes
  run stopped restore --latest --plan --json --from ./kubernetes
  run beside restore --latest --plan --json --from ./kubernetes --data-dir /var/lib/other

  for pod in etcd kube-apiserver; do cp /etc/kubernetes/manifests/$pod.yaml /etc/kubernetes/manifests/$pod.yaml.bak; done
  run copied restore --latest --plan --json --from ./kubernetes
  run copied-newest restore --from-data-dir /var/lib/moved --plan --json
  rm /etc/kubernetes/manifests/*.bak

  kill $gw; wait $gw || true
  rm /etc/kubernetes/manifests/etcd.yaml; mount --bind /var/lib/moved /var/lib/etcd
  run traceless restore --latest --plan --data-dir /var/lib/new --json --from ./kubernetes`;

describe.runIf(canMount)('on a control plane node', () => {
  let directory: string;
  const read = (name: string): string => readFileSync(join(directory, name), 'utf8');
  const planOf = (name: string): RestorePlan & { newest?: { why: string; unknown?: string } } => JSON.parse(read(`${name}.out`));

  beforeAll(() => {
    directory = temporaryDirectory('instances');
    const ca = createCa();
    const server = ca.issue({ commonName: 'cp1', names: ['127.0.0.1'] });
    const client = ca.issue({ commonName: 'kube-etcd-healthcheck-client' });
    const manifest = JSON.parse(podOf(CONTROL_PLANE, '/var/lib/moved'));
    manifest.spec.containers[0].volumeMounts.push({ name: 'certs', mountPath: PKI });
    manifest.spec.volumes.push({ name: 'certs', hostPath: { path: PKI } });
    const apiServer = JSON.parse(podOf(['kube-apiserver', '--etcd-servers=https://127.0.0.1:2379']));
    const files = {
      '/etc/hosts': '127.0.0.1 localhost\n',
      '/etc/kubernetes/manifests/etcd.yaml': JSON.stringify({ ...manifest, metadata: { name: 'etcd' } }),
      '/etc/kubernetes/manifests/kube-apiserver.yaml': JSON.stringify({ ...apiServer, metadata: { name: 'kube-apiserver' } }),
      [`${PKI}/ca.crt`]: ca.certificate,
      [`${PKI}/server.crt`]: server.certificate,
      [`${PKI}/server.key`]: server.key,
      [`${PKI}/healthcheck-client.crt`]: client.certificate,
      [`${PKI}/healthcheck-client.key`]: client.key,
    };
    for (const [path, content] of Object.entries(files)) {
      mkdirSync(dirname(join(directory, path)), { recursive: true });
      writeFileSync(join(directory, path), content, { mode: 0o600 });
    }
    const PATH = [program('etcd', '3.6'), program('ip')].map((path) => dirname(path)).join(':');
    const env = { PATH: `${PATH}:/usr/bin:/bin`, NODE: process.execPath, WARDEN, NODE_COMPILE_CACHE: COMPILE_CACHE };
    const namespaces = ['-rmnpf', '--kill-child', '--mount-proc'];
    const { status, stderr } = spawnSync('unshare', [...namespaces, 'bash', '-c', SCRIPT], {
      cwd: directory,
      env,
      encoding: 'utf8',
      timeout: 280_000,
    });
    if (status !== 0) throw new Error(`the script ended with ${status}: ${stderr}`);
  });
  afterAll(() => removeDirectory(directory));

  test('a command without flags uses the only etcd with its client certificate, and says so', () => {
    expect(read('backup.err')).toContain(
      `note: using the static pod /etc/kubernetes/manifests/etcd.yaml at https://127.0.0.1:2379, with ${PKI}/healthcheck-client.crt\n`,
    );
    expect(read('backup.code')).toBe('0\n');
  });

  test('that certificate does not go to endpoints that the user names', () => {
    expect(read('elsewhere.err')).not.toContain('healthcheck-client');
    expect(read('elsewhere.code')).not.toBe('0\n');
  });

  test('without a client certificate, the error names the etcd that was not used, and the flags to add', () => {
    expect(read('no-certificate.err')).toMatch(/the etcd on this host \(the static pod \S+\) was not used, because no client certificate/);
    expect(read('no-certificate.err')).toContain('add --endpoints, and for TLS --cacert, --cert and --key');
  });

  test('with two etcds the default stays, and its error lists the flags for each', () => {
    expect(read('several.err')).toContain(`--endpoints https://127.0.0.1:2379 --cacert ${PKI}/ca.crt`);
    expect(read('several.err')).toMatch(/member gw.*: --endpoints http:\/\/127\.0\.0\.1:12379\n/);
  });

  test("the gateway's plan restores its own directory, and has a step for API servers that leaves this one alone", () => {
    const { platform, members, steps } = planOf('gateway');
    expect([platform.name, members[0]!.dataDir]).toEqual(['plain', '/var/lib/gw']);
    expect(steps.find(({ name }) => name === 'stop-clients')).toMatchObject({ title: 'stop the API servers', commands: [] });
    expect(steps.flatMap(({ commands }) => commands).join('\n')).not.toMatch(/kube|\/var\/lib\/(?:etcd|moved)/);
  });

  test('a plan says that it could not tell whether a member runs', () => {
    expect(planOf('unknown').newest?.unknown).toContain('127.0.0.1:2379 accepts connections');
  });

  test('a plan is refused while the running process and the manifest name different directories', () => {
    expect(read('conflict.code')).toBe('14\n');
    expect(read('conflict.err')).toContain('--data-dir /var/lib/next or --data-dir /var/lib/moved');
  });

  test.each([
    ['beside', '/var/lib/moved'],
    ['traceless', '/var/lib/etcd'],
  ])('the plan %s names the writes in %s, which it does not replace', (name, dataDir) => {
    const { givenUp } = JSON.parse(read(`${name}.out`)).loss as LossAccount;
    expect(givenUp[0]).toMatchObject({ certainty: 'lost', name: dataDir, remainsIn: dataDir });
  });

  test.each([
    ['copied', ['kube-apiserver', 'etcd']],
    ['copied-newest', ['kube-apiserver', 'etcd']],
  ])('the plan %s moves the copies of manifests away before it stops a pod', (name, pods) => {
    const moves = planOf(name)
      .steps.filter((step) => step.name !== 'prepare-hosts')
      .slice(0, pods.length);
    expect(moves.flatMap(({ commands }) => commands)).toEqual(
      pods.map((pod) => `mv --backup=numbered /etc/kubernetes/manifests/${pod}.yaml.bak /etc/kubernetes/`),
    );
  });

  test('the runbook for a stopped pod reads its hostPath, and its command needs no directory', () => {
    const { newest, steps } = planOf('runbook');
    expect(newest?.why).toContain('the disk of cp1 (/var/lib/moved)');
    expect(steps[0]!.commands).toEqual([expect.stringMatching(/^etcd-warden recover --from \S+$/)]);
  });

  test('the plan for a stopped pod restores its hostPath, and keeps the path in the container', () => {
    const { platform, members } = planOf('stopped');
    expect(platform.name).toBe('kubeadm');
    expect(members[0]!.restore).toContain('--data-dir /var/lib/moved ');
    expect(members[0]!.flags).toContain('--data-dir=/var/lib/etcd');
  });
});
