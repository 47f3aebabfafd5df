/** The chart's `control-plane` mode beside API servers that encrypt Secrets: compared with root, and without its own member. */
import { beforeAll, expect, test } from 'vitest';
import { configurationText, testKey } from '../support/kubernetes/encrypted-values.ts';
import type { Cluster } from '../support/nodes/cluster.ts';
import { readProjectFile } from '../support/nodes/manifests.ts';
import { differencesOf, linesOf } from '../support/nodes/parity.ts';
import { CURRENT } from '../support/nodes/product.ts';
import { HELM_S3, useCluster, WORKSTATION_S3 } from '../support/nodes/shared.ts';
import { HOME } from '../support/nodes/shell.ts';
import { until } from '../support/processes.ts';

const kubectl = 'kubectl -n etcd-warden';
const DAEMON = 'http://127.0.0.1:9378';
/** The API server already mounts the parent directory. */
const KEYS_FILE = '/etc/kubernetes/pki/encryption/config.yaml';
const ROOT_CONFIG = `${HOME}/config.yaml`;
const WAIT = { timeoutMs: 300_000, everyMs: 3_000 };

/** The allowed differences, by their row in docs/reference/kubernetes.md. */
const DIFFERENCES: Readonly<Record<string, RegExp>> = {
  "etcd's history retention": /\.no-time-known\./,
  "etcd's other settings": /\.members\.measured:/,
  'certificate files of etcd and the API server': /\.certificates\.measured:/,
  "that the spool is on etcd's disk": /^root \.warnings\.shared-device\./,
  'the note about a single endpoint': /^root \.checks\.members\.notes:/,
  'advice to set `backup.files`': /\.(?:control-plane-keys-missing|encryption-config-not-stored)\.message:/,
};
/** These follow the load of the host, and with it the verdict. The steps at the top repeat those of the findings. */
const VOLATILE = /^\w+ \.(?:checks\.leadership|stall|steps|verdict)\b/;

let cluster: Cluster;
let pod: string;

beforeAll(async () => {
  cluster = await useCluster();
  await encryptSecrets();
  await cluster.createNamespace('etcd-warden', 'privileged');
  const values = `--values=${CURRENT.chart}/examples/control-plane.yaml ${HELM_S3} --set=controlPlane.encryptionConfig=${KEYS_FILE}`;
  await cluster.paste([
    `helm install etcd-warden ${CURRENT.chart} -n etcd-warden ${values}`,
    `${kubectl} rollout status daemonset/etcd-warden --timeout=4m`,
  ]);
  pod = (await cluster.paste(`${kubectl} get pods --field-selector=spec.nodeName=n1 -o name`)).trim();
  const { data } = await cluster.get<{ data: Record<string, string> }>('-n etcd-warden configmap etcd-warden');
  await cluster.nodes[0].write(ROOT_CONFIG, data['config.yaml']!, '600');
  for (const node of cluster.nodes) await until(() => node.succeeds(`curl -sf ${DAEMON}/readyz`), `${node.name} is not ready`, WAIT);
});

async function encryptSecrets(): Promise<void> {
  const keys = configurationText([{ resources: ['secrets'], keys: [testKey('aescbc', 'key1')] }]);
  const flag = `--encryption-provider-config=${KEYS_FILE}`;
  for (const node of cluster.nodes) {
    await node.write(KEYS_FILE, keys, '600');
    await node.sh(`
      sed 's|^    - kube-apiserver$|&\\n    - ${flag}|' /etc/kubernetes/manifests/kube-apiserver.yaml >/etc/kubernetes/edited
      mv /etc/kubernetes/edited /etc/kubernetes/manifests/kube-apiserver.yaml`);
  }
  const isEncrypting = `grep -qs 'encryption-provider-confi[g]' /proc/[0-9]*/cmdline && curl -skf https://127.0.0.1:6443/readyz`;
  for (const node of cluster.nodes) await until(() => node.succeeds(isEncrypting), `the API server of ${node.name} is not back`, WAIT);
}

/** @returns what the pod has reported, and the differences from root that the manual does not list */
async function compare(command: string): Promise<{ readonly report: string; readonly unlisted: readonly string[] }> {
  const asRoot = await cluster.nodes[0].attempt(`etcd-warden ${command} --json --config ${ROOT_CONFIG}`, { env: WORKSTATION_S3.env });
  const inPod = await cluster.workstation.attempt(`${kubectl} exec ${pod} -- etcd-warden ${command} --json`);
  const installed = linesOf(JSON.parse(inPod.stdout), '');
  const differences = differencesOf(linesOf(JSON.parse(asRoot.stdout), ''), installed);
  const unlisted = differences.filter((line) => ![VOLATILE, ...Object.values(DIFFERENCES)].some((pattern) => pattern.test(line)));
  return { report: installed.join('\n'), unlisted };
}

test('the pod takes the same backup as root', async () => {
  const { report, unlisted } = await compare('backup');
  expect(unlisted).toEqual([]);
  expect(report).toMatch(/keys\.key: key1\n.*\n.*keys\.tried: [1-9]/);
});

test('the pod plans the same maintenance as root', async () => {
  expect.soft((await compare('maintain --dry-run')).unlisted).toEqual([]);
  const { report, unlisted } = await compare('defrag --all --dry-run');
  expect(unlisted).toEqual([]);
  expect(report).toMatch(/n1 has [\d.]+ \w+ free on its disk/);
});

test("the pod's diagnosis differs from root's only as the manual says", async () => {
  const { report, unlisted } = await compare('doctor');
  expect(unlisted).toEqual([]);
  expect(report).toContain('3 of 3 voters respond');
  for (const row of Object.keys(DIFFERENCES)) expect(readProjectFile('docs/reference/kubernetes.md')).toContain(`\n| ${row}`);
});

test('the pod beside a stopped member stays ready, and in the leader election', async () => {
  const node = cluster.nodes[2];
  await node.sh(`mv /etc/kubernetes/manifests/etcd.yaml ${HOME}/`);
  let metrics = '';
  const seesTwoMembers = async (): Promise<boolean> => {
    metrics = await node.sh(`curl -s ${DAEMON}/metrics`);
    return /^etcd_warden_etcd_members\{.*"reachable"\} 2$/m.test(metrics) && /^etcd_warden_coordinated\{.*\} 1$/m.test(metrics);
  };
  await until(seesTwoMembers, () => metrics, WAIT);

  expect(metrics).toMatch(/^etcd_warden_etcd_quorum\{.*\} 1$/m);
  expect(metrics).not.toMatch(/^etcd_warden_finding\{.*"(?:no-quorum|endpoint-silent)".* 1$/m);
  expect(JSON.parse(await node.sh(`curl -s ${DAEMON}/readyz`))).toMatchObject({ ready: true });
});
