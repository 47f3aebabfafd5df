/** Breaks the etcd pod of one node in several ways. No command has a flag. Each test leaves the cluster healthy for the next. */
import { beforeAll, test } from 'vitest';
import { type Breakage, breakAndFollow } from '../support/advice/on-nodes.ts';
import type { Cluster } from '../support/nodes/cluster.ts';
import { useCluster } from '../support/nodes/shared.ts';
import { HOME } from '../support/nodes/shell.ts';

const MANIFEST = '/etc/kubernetes/manifests/etcd.yaml';
/** grep exits with 2 if any process ends while it reads. */
const PID = `$(grep -lsax etcd /proc/[0-9]*/comm | cut -d/ -f3 || true)`;
const KILL = `pid=${PID}; kill -KILL $pid; while [ -e /proc/$pid ]; do sleep 0.1; done`;
const untilLogged = (text: string): string => `until grep -qsr '${text}' /var/log/pods/kube-system_etcd-*; do sleep 0.5; done; sleep 1`;
const edit = (expression: string): string => `sed -E '${expression}' ${MANIFEST} >${HOME}/new.yaml; mv ${HOME}/new.yaml ${MANIFEST}`;
const UNTIL_EXITED = `while [ -n "${PID}" ]; do sleep 0.2; done`;

let cluster: Cluster;
beforeAll(async () => void (cluster = await useCluster()), 1_200_000);

const BREAKAGES: readonly Breakage[] = [
  { name: 'has no kubelet', code: 'kubelet-down', says: /kubelet is not running/, make: `systemctl stop kubelet; ${KILL}` },
  { name: 'has no container runtime', code: 'runtime-down', says: /containerd is not running/, make: `systemctl stop containerd; ${KILL}` },
  {
    name: 'has lost its manifest',
    code: 'manifest-missing',
    says: /etcd.yaml is missing/,
    make: `mv ${MANIFEST} ${HOME}/; ${UNTIL_EXITED}`,
    manual: [/put .*etcd.yaml back/, `mv ${HOME}/etcd.yaml ${MANIFEST}`],
    isGone: true,
  },
  {
    name: 'has a flag that does not exist',
    code: 'settings-invalid',
    says: /flag provided but not defined: -enable-v2/,
    make: `${edit(String.raw`s/^( *)- etcd$/&\n\1- --enable-v2/`)}; ${untilLogged('not defined')}`,
    manual: [/remove or correct the flag/, edit('/--enable-v2/d')],
  },
  {
    name: 'has a damaged database',
    code: 'database-damaged',
    says: /database|bbolt/,
    advises: 'replace this member from the others',
    make: `systemctl stop kubelet; ${KILL}; dd if=/dev/urandom of=/var/lib/etcd/member/snap/db bs=4096 count=4 conv=notrunc; systemctl start kubelet`,
    isGone: true,
  },
];

async function isHealthy(): Promise<boolean> {
  return cluster.nodes[0].succeeds('etcd-warden status --cluster-only');
}

for (const breakage of BREAKAGES)
  test(`a node that ${breakage.name}`, { timeout: 900_000 }, () =>
    breakAndFollow(breakage, { hosts: cluster.nodes, isHealthy, settleMs: 60_000 }),
  );
