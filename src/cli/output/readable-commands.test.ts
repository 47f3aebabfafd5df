/** One statement can be long, because it names paths and members. Several statements never share a long line. */
import { spawnSync } from 'node:child_process';
import { expect, test } from 'vitest';
import { bitnamiManifest, plannedInPods, sidecarManifest } from '../../../test/support/kubernetes/statefulsets.ts';
import { FULL_CONTENT, plannedInput, plannedPeers, plannedSource, repeatedBlocksIn } from '../../../test/support/restore/restore-plans.ts';
import { Block, type Command, screenLinesOf } from '../../step.ts';
import { rancherReplacement } from '../../member/replace/platforms.ts';
import { moveDataCommand } from '../../member/replace/step-text.ts';
import { setAsideClusterCommand, swapCommand } from '../../platform/shell-commands.ts';
import { PLATFORMS, serviceCommands } from '../../platform/platform-table.ts';
import { K3S, RKE2 } from '../../platform/rancher.ts';
import { planRestore } from '../../restore/plan/plan.ts';
import { planText } from '../restore/plan-text.ts';
import { indentedCommands, stepsText } from './steps.ts';
import { render } from './text.ts';

const SOURCES = [plannedSource(), plannedSource({ kubernetes: true }), plannedSource({ kind: 'file', name: '/srv/etcd.db', stores: [] })];
const PEERS = plannedPeers({ files: ['/etc/credstore/etcd-warden.age-identity'] });
const FROM_POD = { keys: ['identity'], volumes: [], certificates: ['/etc/kubernetes/pki/etcd/ca.crt'] };

const PLANS = [
  ...PLATFORMS.flatMap((platform) => SOURCES.map((source) => plannedInput({ platform, source, peers: PEERS }))),
  plannedInput({ platform: 'kubeadm', fromPod: FROM_POD }),
  plannedInput({ platform: 'rke2', rancherNode: { managedBy: '/marker', splitRoles: false } }),
  plannedInPods(sidecarManifest()),
  plannedInPods(bitnamiManifest()),
].map((input) => planRestore(input));

const WAL = { directory: '/var/lib/etcd-wal', old: '/var/lib/etcd-wal/old', aside: '/var/lib/etcd-wal/wal', blocker: 'unfinished.wal' };
const OTHER_COMMANDS: readonly Command[] = [
  ...PLATFORMS.flatMap((platform) => Object.values(serviceCommands(platform, 'etcd'))),
  swapCommand({ data: '/var/lib/etcd', isMemberDirectory: false, old: '/var/lib/etcd.before-restore-20270101T000000Z', wal: WAL }),
  moveDataCommand({ dataDir: '/var/lib/etcd', walDir: WAL.directory }),
  setAsideClusterCommand('/var/lib/etcd/data', 0xe4b334d7b6b88540n),
];

const READABLE_LENGTH = 120;

/** A pipeline is one statement, and the `command` in the YAML of a Job is data. */
function isCrowded(line: string): boolean {
  const hasSeveralStatements = / && | \|\| |; (?!do$|then$)/.test(line) && !line.startsWith('command: [');
  return line.length > READABLE_LENGTH && hasSeveralStatements;
}

test('no plan or procedure has a long line with several statements', () => {
  const procedures = [RKE2, K3S].map((rancher) => stepsText(rancherReplacement(rancher, { name: 'node-a-1a2b3c4d', id: 1n })));
  const text = render([PLANS.map(planText), procedures, indentedCommands(OTHER_COMMANDS, 4)], Infinity);
  const commandLines = text.match(/(?<=^ {4,})[^\s#].*/gm)!;
  expect(commandLines.filter(isCrowded)).toEqual([]);
});

test('bash reads a block to its last line before it runs anything', () => {
  const commands = [...PLANS.flatMap(({ steps }) => steps.flatMap((step) => step.commands)), ...OTHER_COMMANDS];
  const blocks = new Map(commands.filter((each) => each instanceof Block).map(({ lines }) => [lines[0]! + lines.length, lines]));
  const isComplete = (lines: readonly string[]): boolean => spawnSync('bash', ['-n'], { input: lines.join('\n') }).status === 0;
  expect(blocks.size).toBeGreaterThan(20);
  for (const lines of blocks.values()) expect([isComplete(lines.slice(0, -1)), isComplete(lines)], lines.join('\n')).toEqual([false, true]);
});

test('each block starts with a command that sudo can run, and has no comment line', () => {
  const commands = [...PLANS.flatMap(({ steps }) => steps.flatMap((step) => step.commands)), ...OTHER_COMMANDS];
  const firstWords = new Set(commands.filter((each) => each instanceof Block).map((block) => screenLinesOf(block)[0]!.split(' ')[0]));
  expect(
    [...firstWords].filter((word) => !['sh', 'true', 'ssh', 'cat', 'tar', 'timeout', 'printf', 'etcd-warden'].includes(word!)),
  ).toEqual([]);
  expect(render([PLANS.map(planText), indentedCommands(OTHER_COMMANDS, 4)], Infinity)).not.toMatch(/^ *# /m);
});

test('no block of a StatefulSet plan runs kubectl in another shell, which would lack the function that selects the context', () => {
  const texts = [sidecarManifest(), bitnamiManifest()].map((each) => render(planText(planRestore(plannedInPods(each))), Infinity));
  for (const text of texts) expect(text).not.toMatch(/^ *sh -c '$/m);
});

test.each(SOURCES.filter(({ kubernetes }) => !kubernetes))(
  'a plan prints no block once for each host, with or without etcdutl',
  (source) => {
    for (const bump of ['auto', 'none'] as const) {
      const input = plannedInput({ source, peers: PEERS, content: { ...FULL_CONTENT, bump } });
      const text = render(planText(planRestore(input)), Infinity).split('to roll back, stop')[0]!;
      expect(repeatedBlocksIn(text)).toEqual([]);
    }
  },
);
