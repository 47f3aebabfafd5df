/** The day on which all of kubeadm's certificates of a node expire. */
import { expect, test } from 'vitest';
import { warden } from '../support/nodes/recovery.ts';
import { useCluster } from '../support/nodes/shared.ts';
import { until } from '../support/processes.ts';

interface Report {
  readonly checks: readonly { readonly check: string; readonly verdict: string; readonly findings: readonly object[] }[];
  readonly steps: readonly { readonly commands: readonly string[] }[];
}

const CERTIFICATES = {
  'etcd/server': 'etcd/ca',
  'etcd/peer': 'etcd/ca',
  'etcd/healthcheck-client': 'etcd/ca',
  'apiserver-etcd-client': 'etcd/ca',
  apiserver: 'ca',
  'apiserver-kubelet-client': 'ca',
  'front-proxy-client': 'front-proxy-ca',
};

test('one run of doctor names every expired certificate, and its first step brings the API server back', async () => {
  const node = (await useCluster()).node(1);
  const doctor = async (): Promise<Report> => JSON.parse((await warden(node, ['doctor', '--json'])).stdout) as Report;
  const certificatesOf = ({ checks }: Report) => checks.find(({ check }) => check === 'certificates');
  const isReady = (): Promise<boolean> =>
    node.succeeds(`kubectl --kubeconfig /etc/kubernetes/admin.conf --server https://${node.address}:6443 --request-timeout 5s get nodes`);
  for (const [name, ca] of Object.entries(CERTIFICATES))
    await node.sh(`
      cd /etc/kubernetes/pki
      openssl x509 -x509toreq -in ${name}.crt -key ${name}.key -copy_extensions copy -out request
      openssl x509 -req -in request -CA ${ca}.crt -CAkey ${ca}.key -copy_extensions copy -days 0 -out ${name}.crt`);
  // Open connections would outlast the expiry.
  await node.sh('sleep 1; kill -KILL $(pidof etcd kube-apiserver); sleep 1; until pidof etcd; do sleep 1; done; sleep 5');
  expect(await isReady()).toBe(false);

  const report = await doctor();
  expect(certificatesOf(report)?.findings).toMatchObject([{ code: 'certificate-expired', evidence: { length: 6 } }]);
  expect(JSON.stringify(certificatesOf(report))).toContain('apiserver-etcd-client.crt');
  const pids = await node.sh('pidof etcd kube-scheduler');
  for (const line of report.steps[0]!.commands) await node.sh(line);

  await until(isReady, 'the API server did not come back', { timeoutMs: 300_000, everyMs: 3_000 });
  expect(certificatesOf(await doctor())?.verdict).toBe('ok');
  const [etcd, scheduler] = pids.trim().split(' ');
  expect(await node.succeeds(`test -e /proc/${etcd} && ! test -e /proc/${scheduler}`)).toBe(true);
});
