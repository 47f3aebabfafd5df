import { readFileSync } from 'node:fs';
import { afterEach, describe, expect, test } from 'vitest';
import { rowsOf, SCREEN_COLUMNS, SCREEN_ROWS } from '../../../test/support/screen.ts';
import { expectScreen } from '../../../test/support/screens.ts';
import { noDifferences } from '../../inspect/diff.ts';
import { RESOURCES } from '../../kubernetes/resources.ts';
import { CONTROL_PLANE } from '../../platform/static-pods.ts';
import type { RebuildDecision } from '../../recover/decide/types.ts';
import type { LocalMember } from '../../recover/host/types.ts';
import { newHostCommands } from '../../recover/next-steps.ts';
import { type RebuildRequest, rebuildSteps } from '../../recover/rebuild.ts';
import type { PreparedRebuild, Rebuilt } from '../../recover/run/rebuild.ts';
import type { Rebuild } from '../../recover/journal.ts';
import { accountOf, unreadable } from '../../restore/loss/account/account.ts';
import type { Preview } from '../../restore/preview/preview.ts';
import { Tally } from '../../restore/preview/tally.ts';
import { render } from '../output/text.ts';
import { type Call, confirmScreen } from './call.ts';
import { rebuildScreen, recoveredResult } from './rebuild.ts';

const DATA_DIR = '/var/lib/etcd';
const BACKUP = '20261122T100000123Z-k3f9qa';
const TIME = '2026-11-22T10:00:00.123Z';

interface Situation {
  readonly platform: 'systemd' | 'kubeadm';
  readonly size: number;
  /** `disk`: the other members are lost. `backup`: the cluster runs, and goes back in time. */
  readonly source: 'disk' | 'backup';
  /** The keys that going back would remove. */
  readonly newerChanges?: string;
  readonly laterKeys?: readonly string[];
}

function memberOf({ platform }: Situation): LocalMember {
  const isKubeadm = platform === 'kubeadm';
  return {
    platform,
    label: isKubeadm ? 'the static pod /etc/kubernetes/manifests/etcd.yaml' : 'etcd.service',
    unit: 'etcd',
    name: 'n1',
    dataDir: DATA_DIR,
    walDir: undefined,
    peerUrls: ['https://10.0.0.1:2380'],
    localUrl: 'https://127.0.0.1:2379',
    clientUrl: 'https://10.0.0.1:2379',
    hasData: true,
    owner: undefined,
    identity: undefined,
    pods: isKubeadm ? CONTROL_PLANE : [],
    dependents: [],
  };
}

function rebuildOf({ platform, size, source }: Situation): Rebuild {
  const members = Array.from({ length: size }, (_, index) => ({
    name: `n${index + 1}`,
    peerUrls: [`https://10.0.0.${index + 1}:2380`],
    clientUrls: [`https://10.0.0.${index + 1}:2379`],
    state: index === 0 ? 'self' : source === 'disk' ? 'unknown' : 'responds',
  }));
  const others = members.slice(1).map(({ name }) => name);
  return {
    clusters: [{ clusterId: '6c61192940a06868', members }],
    running: source === 'disk' ? [] : others,
    lost: source === 'disk' ? others : [],
    source: source === 'disk' ? { kind: 'disk', path: DATA_DIR } : { kind: 'backup', id: BACKUP, time: TIME },
    kubernetes: platform === 'kubeadm',
    auth: false,
    etcdVersion: '3.6',
  } as unknown as Rebuild;
}

function previewOf({ platform, laterKeys }: Situation): Preview {
  const usual =
    platform === 'kubeadm' ? ['pods', 'secrets', 'configmaps', 'deployments'].map((kind) => `/registry/${kind}/shop/a`) : ['/app/a'];
  const tally = new Tally(RESOURCES, 0);
  for (const key of laterKeys ?? usual) tally.add(Buffer.from(key), 'gone', false);
  const current = { kind: 'cluster', name: 'main', revision: 12_400n, quorum: true, sameHistory: true } as const;
  const compared = { ...tally.result(), with: current, counts: noDifferences(), part: undefined };
  return { time: TIME, ageMs: 7_200_000, revision: 12_345n, newer: [], compared, error: undefined };
}

function lossOf({ size, source }: Situation): PreparedRebuild['loss'] {
  const disk = { kind: 'disk', name: DATA_DIR, revision: '12400' } as const;
  const silent = [2, 3].slice(0, size - 1).map((number) => unreadable('member', `n${number} (10.0.0.${number})`, 'it does not respond'));
  if (source === 'disk') return accountOf(disk, silent);
  return accountOf({ kind: 'backup', name: BACKUP, revision: '12345' }, [{ ...disk, evidence: { kind: 'same' }, isWritable: true }]);
}

/** Returns the screen before the question, and the result. */
async function screensOf(situation: Situation): Promise<{ before: string; after: string }> {
  const [member, rebuild] = [memberOf(situation), rebuildOf(situation)];
  const { size, source } = situation;
  const { clusters, kubernetes } = rebuild;
  let before = '';
  const call = {
    member,
    invocation: { options: { yes: true }, output: { errWidth: SCREEN_COLUMNS, err: (text: string) => (before = text) } },
    context: { cluster: { name: 'default', tls: {} }, config: { stores: { local: {} } }, inputs: { stores: [] } },
  } as unknown as Call;
  const request = { flags: [] } as unknown as RebuildRequest;
  const why = `the disk of n1 (${DATA_DIR}) is 1m7s newer than the backup ${BACKUP}`;
  const ranked = { sources: [{ kind: 'disk' }, { kind: 'backup' }], best: { kind: 'disk' }, why, open: [] };
  const proposal = {
    rebuild,
    ...(source === 'disk' ? { ranked } : { preview: previewOf(situation) }),
    revisions: { source: source === 'disk' ? 12_400n : 12_345n, seen: 12_400n, bump: kubernetes ? 1_000_000_000n : undefined },
    edits: size > 1 && !kubernetes ? ['/etc/default/etcd'] : [],
    sourceNotes: [],
    newerChanges: situation.newerChanges,
    notes: [],
    warnings: [],
  };
  const decision = { clusters, undeclared: [], quorum: source === 'disk' ? 'no' : 'yes' } as unknown as RebuildDecision;
  const prepared = { proposal, steps: rebuildSteps(member, rebuild, request, []), loss: lossOf(situation) } as unknown as PreparedRebuild;
  const screen = rebuildScreen(call, decision, prepared);
  await confirmScreen(call, screen, { what: 'recover' });

  const restoreRecord = { clusterId: '60d7385744b889a0', revision: kubernetes ? '1000012345' : '12345' };
  const works = ['/etc/kubernetes/admin.conf works', 'the API server reaches the kubelet of n1'];
  const endpoint = { outcome: 'reaches', endpoint: 'https://10.0.0.100:6443', source: 'controlPlaneEndpoint', others: [] };
  const rebuilt = {
    journal: { member, rebuild, restoreRecord, files: [] },
    outcome: { steps: [], warnings: [] },
    kept: [`${DATA_DIR}.before-restore-20261122T120000Z`],
    health: kubernetes ? { works, problems: [], nodes: { reporting: ['n1', 'w1', 'w2'], silent: [] } } : undefined,
    endpoint: kubernetes && size > 1 ? endpoint : undefined,
  } as unknown as Rebuilt;
  const { text } = recoveredResult(call, screen, rebuilt, request);
  return { before, after: render(text, SCREEN_COLUMNS) };
}

const SITUATIONS = (['systemd', 'kubeadm'] as const).flatMap((platform) =>
  [1, 3].flatMap((size) => (['disk', 'backup'] as const).map((source): Situation => ({ platform, size, source }))),
);

// A confirmed recovery ignores SIGHUP from then on.
afterEach(() => void process.removeAllListeners('SIGHUP'));

describe.each(SITUATIONS)('a recovery on $platform with $size members, from a $source', (situation) => {
  test('fits one screen before its question', async () => {
    const { before } = await screensOf(situation);
    expect(rowsOf(before), before).toBeLessThanOrEqual(SCREEN_ROWS);
  });

  test('fits its result on one screen', async () => {
    const { after } = await screensOf(situation);
    expect(rowsOf(after), after).toBeLessThanOrEqual(SCREEN_ROWS);
  });
});

test('newer data in the change log opens the screen', async () => {
  const { before } = await screensOf({ platform: 'systemd', size: 1, source: 'backup', newerChanges: 'NEWER DATA EXISTS' });
  expect(before).toMatch(/^note: NEWER DATA EXISTS/);
});

test('going back warns that disks are not rolled back, only if a volume is affected', async () => {
  const situation = { platform: 'kubeadm', size: 1, source: 'backup' } as const;
  expect((await screensOf(situation)).before).not.toContain('not rolled back');
  expect((await screensOf({ ...situation, laterKeys: ['/registry/persistentvolumes/pv1'] })).before).toContain('not rolled back');
});

test('the manual has the commands for new kubeadm hosts, which the result leaves out', async () => {
  expect((await screensOf({ platform: 'kubeadm', size: 3, source: 'disk' })).after).toContain('will not return: docs/guides/recovery.md');
  const manual = readFileSync(new URL('../../../docs/guides/recovery.md', import.meta.url), 'utf8');
  const commands = newHostCommands({ here: 'this host', lost: ['NAME'], hasEndpoint: true }).flatMap((step) => step.commands);
  expect(manual).toContain(commands.join('\n    '));
});

test.each(['systemd', 'kubeadm'] as const)(
  'a finished recovery on %s leads with its result, and ends with what is urgent',
  async (platform) => {
    const { after } = await screensOf({ platform, size: 3, source: 'disk' });
    await expectScreen(`recover-finished-${platform}`, after.trimStart(), { lines: 30 });
  },
);
