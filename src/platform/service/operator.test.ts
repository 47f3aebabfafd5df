import { describe, expect, test } from 'vitest';
import { readLaunch, unknownLaunch } from '../instances/launch.ts';
import { missingChangesOf, type OperatedEtcd, startRequestOf, withoutSecrets } from './operator.ts';
import { joinChanges } from './settings-text.ts';

const PEER = 'http://10.0.0.2:2380';
const CLUSTER = `m1=http://10.0.0.1:2380,m2=${PEER}`;

async function launchOf(args: readonly string[], variables: Readonly<Record<string, string>> = {}): Promise<OperatedEtcd['launch']> {
  const view = { cwd: '/', toHost: (path: string) => path, toReadable: (path: string) => `/proc/1/root${path}` };
  const all = ['--name=m2', '--data-dir=/data', `--initial-advertise-peer-urls=${PEER}`, ...args];
  return { ...(await readLaunch({ args: all, environment: new Map(Object.entries(variables)), view })), dataDir: '/data' };
}

function joinRequestOf(launch: OperatedEtcd['launch']): string {
  return startRequestOf({ label: 'etcd', launch }, joinChanges([PEER], CLUSTER, launch));
}

test('no flag or variable that can be a secret is remembered or printed', async () => {
  const flags = ['--initial-cluster-token=secret1', '--discovery=https://discovery.example/secret2', '--discovery-password=secret3'];
  const variables = { ETCD_ROOT_PASSWORD: 'secret4', AWS_SECRET_ACCESS_KEY: 'secret5', ETCD_CERT_FILE: '/pki/m2.crt' };
  const kept = withoutSecrets(await launchOf(flags, variables));
  const request = joinRequestOf(kept);
  expect(`${JSON.stringify(kept)}${request}`).not.toContain('secret');
  expect(request).toContain('without discovery');
  expect(kept).toMatchObject({ tlsFiles: { 'cert-file': '/pki/m2.crt' }, readAt: { dataDir: '/data' } });
});

describe('the request to start a joining member', () => {
  test('names its settings even if the last process had them', async () => {
    const launch = await launchOf([`--initial-cluster=${CLUSTER}`, '--initial-cluster-state=existing']);
    expect(joinRequestOf(launch)).toContain(`    --initial-cluster=${CLUSTER}\n    --initial-cluster-state=existing\n`);
  });

  test('does not insist on flags for an etcd that has exited', async () => {
    expect(joinRequestOf({ ...unknownLaunch('etcd does not run'), dataDir: '/data' })).toContain('configuration file or ETCD_ variables');
    expect(joinRequestOf(await launchOf([]))).not.toContain('configuration file');
  });

  test('keeps variables as variables, because etcd rejects a setting in both forms', async () => {
    const request = joinRequestOf(await launchOf([], { ETCD_INITIAL_CLUSTER: 'old=http://old:2380' }));
    expect(request).toContain(`    ETCD_INITIAL_CLUSTER="${CLUSTER}"\n    ETCD_INITIAL_CLUSTER_STATE="existing"\n`);
  });
});

test.each([
  [[`--initial-cluster=m2=${PEER},m1=http://10.0.0.1:2380`, '--initial-cluster-state=existing', '--force-new-cluster=false'], []],
  [[`--initial-cluster=${CLUSTER}`], ['initial-cluster-state']],
  [
    ['--initial-cluster-state=existing', '--force-new-cluster'],
    ['initial-cluster', 'force-new-cluster'],
  ],
])('a process that was started with %j lacks %j for a join', async (args, lacking) => {
  const changes = joinChanges([PEER], CLUSTER, await launchOf([]));
  expect(missingChangesOf(await launchOf(args), changes).map(({ flag }) => flag)).toEqual(lacking);
});

test('force-new-cluster has to go before any start', async () => {
  const launch = await launchOf(['--force-new-cluster']);
  expect(startRequestOf({ label: 'etcd', launch }, [])).toContain('as before, without force-new-cluster.');
});
