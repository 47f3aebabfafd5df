/** Uses the backups of the chart with only what docs/guides/recovery.md says to keep: on a node, and in a Job. */
import { afterAll, beforeAll, expect, test } from 'vitest';
import { KEYS_DIR } from '../../src/restore/plan/commands.ts';
import { bitnamiManifest } from '../support/kubernetes/statefulsets.ts';
import type { Cluster } from '../support/nodes/cluster.ts';
import { CURRENT } from '../support/nodes/product.ts';
import { S3 } from '../support/nodes/services.ts';
import { HELM_S3, useCluster, WORKSTATION_S3 } from '../support/nodes/shared.ts';
import type { PlanJson } from '../support/command-forms.ts';

const kubectl = 'kubectl -n kit';
const inPod = `${kubectl} exec daemonset/etcd-warden -- etcd-warden`;
let cluster: Cluster;

beforeAll(async () => {
  cluster = await useCluster({ workloadsOnly: true });
  await cluster.createNamespace('kit', 'privileged');
  const identity = await cluster.paste('rm -f identity.txt; age-keygen -o identity.txt 2>/dev/null; cat identity.txt');
  const values = [
    `--values=${CURRENT.chart}/examples/control-plane.yaml ${HELM_S3} --set-string=clusterDefaults.backup.schedule=off`,
    `--set=controlPlane.backupFiles=true '--set=clusterDefaults.encryption.recipients={${/age1\w+/.exec(identity)![0]}}'`,
    `'--set=nodeSelector.kubernetes\\.io/hostname=n1'`,
  ];
  await cluster.paste([
    `${kubectl} patch secret etcd-warden -p '${JSON.stringify({ stringData: { 'age-identity': identity } })}'`,
    `helm install etcd-warden ${CURRENT.chart} -n kit ${values.join(' ')}`,
    `${kubectl} rollout status daemonset/etcd-warden --timeout=4m`,
    `${inPod} backup`,
  ]);
  const keys = { 's3-access-key-id': S3.accessKey, 's3-secret-access-key': S3.secretKey, 'age-identity': identity };
  for (const [name, text] of Object.entries(keys)) await cluster.node(2).write(`${KEYS_DIR}/${name}`, text, '600');
});

afterAll(() => cluster?.node(2).sh(`rm -rf ${KEYS_DIR} host-files`));

const commandsOf = ({ steps }: PlanJson, ...names: readonly string[]): string[] =>
  steps.filter(({ name }) => names.includes(name)).flatMap(({ commands }) => commands);

test('a plan from a pod reads the backup on another node, and gets the keys of the control plane from it', async () => {
  const planned = await cluster.paste(`${inPod} restore --latest --plan --json`);
  const plan = JSON.parse(planned) as PlanJson;
  const node = cluster.node(2);
  expect(await node.sh(commandsOf(plan, 'prepare-hosts').join('\n'))).toMatch(/^ready$/m);
  for (const { restore } of plan.members) expect(restore).toMatch(/ --from s3:.* --data-dir \/var\/lib\/etcd .*--replace$/);
  await node.sh(plan.notInSnapshot[0]!.where);
  await node.sh('for key in ca.key sa.key etcd/ca.key; do cmp {host-files,}/etc/kubernetes/pki/$key; done');
  expect(await cluster.paste(`${inPod} show latest --json`)).not.toMatch(
    /files-incomplete|control-plane-keys-missing|file-unread|file-not-stored/,
  );
});

test('a Job without an fsGroup reads the backup, with the store settings of the planning shell', async () => {
  const input = bitnamiManifest()
    .replace('namespace: shop', 'namespace: kit')
    // The backup is from the etcd of the control plane, and an older release cannot restore it.
    .replace('etcd:3.6.4', 'etcd:3.7.0')
    .replaceAll(/ *(?:serviceAccountName|securityContext: \{ fsGroup).*\n/g, '');
  const image = await cluster.paste(`${kubectl} get daemonset/etcd-warden -o 'jsonpath={..containers[0].image}'`);
  const flags = `--from ${WORKSTATION_S3.address} --image ${image.trim()} --credentials etcd-warden --identity-file identity.txt`;
  const planned = await cluster.paste(`etcd-warden restore --latest --plan --json --manifest - ${flags}`, {
    input,
    env: WORKSTATION_S3.env,
  });
  const commands = commandsOf(JSON.parse(planned) as PlanJson, 'create-secret', 'read-backup');
  expect(await cluster.paste(commands)).toMatch(/etcd-read-\w+ condition met/);
});
