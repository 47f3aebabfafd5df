/** Simulates an operator who knows nothing about etcd except the text on the screen. */
import { renameSync } from 'node:fs';
import { setTimeout as delay } from 'node:timers/promises';
import { environmentIn, initialClusterOf, joinFlags } from '../etcd/member-replacement.ts';
import type { Member } from '../etcd/member.ts';
import { dataCommandsIn } from '../screen.ts';
import type { Duty } from './disaster.ts';
import { restoreByPlan } from './restore.ts';
import type { ShellResult, World } from './world.ts';

/** A step of `status --json` and `doctor --json`. */
export interface PrintedStep {
  readonly title: string;
  readonly why: string | null;
  readonly where: string | null;
  readonly commands: readonly string[];
  readonly notes: readonly string[];
  readonly decision: boolean;
}

type ManualAction = (world: World, step: PrintedStep, match: RegExpExecArray) => Promise<void>;

/** Matches conditional advice that the operator knows does not apply. */
const NOT_APPLICABLE = /^(?:only if|only after another tool|or |make sure that backup \S+ is not from a copy)/;

/** Matches an etcd flag or the equivalent environment variable. */
const SETTING = /^(?:--[a-z-]+=|ETCD_)/;

const MANUAL_ACTIONS: readonly (readonly [pattern: RegExp, duty: Duty | undefined, action: ManualAction])[] = [
  [/^wait\b/, undefined, () => delay(20_000)],
  [
    /^these are the new settings/,
    undefined,
    async ({ flags }, { commands }) => {
      // etcd uses the last occurrence of a flag.
      flags.push(...commands.filter((line) => line.startsWith('--')));
    },
  ],
  [
    /^restart etcd with these settings|^set .* and restart etcd/,
    undefined,
    async (world, { where, commands }) => {
      const { cluster, flags } = world;
      flags.push(...Array.from(commands.join(' ').matchAll(/--set (\S+)/g), ([, setting]) => `--${setting}`));
      const member = cluster.members.find(({ name }) => where?.startsWith(`${name} `))!;
      await powerOn(world, member);
      await member.restart({ flags: joinFlags(cluster, { ETCD_INITIAL_CLUSTER: initialClusterOf(cluster) }, flags) });
    },
  ],
  [
    /^stop member (\S+) and rename its data directory/,
    'move-data',
    async ({ cluster }, _step, [, name]) => {
      const member = cluster.members.find((one) => one.name === name)!;
      if (member.running()) await member.kill('SIGKILL');
      renameSync(member.dataDir, `${member.dataDir}.old-${Date.now()}`);
    },
  ],
  [
    /^delete unneeded keys/,
    'delete-keys',
    async ({ cluster }, step) => {
      const named = /\/quota\//.exec([step.title, step.why, ...step.notes].join(' '));
      if (named === null) throw new Error(`the step does not name the keys that fill the quota: ${JSON.stringify(step)}`);
      await cluster.etcdctl(['del', '--prefix', '/quota/']);
    },
  ],
  [/^only if the members cannot be started: recover/, 'restore', recoverManually],
  [/^if this cluster was rolled back or emptied/, 'restore', goBackManually],
  [/certificate|\.crt\b/, 'renew-certificate', async (world) => world.certify()],
  // The step that offers to remove a learner also mentions a voter, but is not about endpoints.
  [/endpoint|(?<!should not become a )\bvoters?\b/, 'correct-endpoints', async (world) => world.configure({})],
];

// `recover` would change this machine, so only test/nodes runs it. Here the operator takes the manual way to the same data.

const RECOVER = 'etcd-warden recover';

function goBackManually(world: World, { commands: [line = ''] }: PrintedStep): Promise<void> {
  return restoreByPlan(world, `${line.replace(RECOVER, 'etcd-warden restore')} --plan`);
}

async function recoverManually(world: World, { commands: [line = ''] }: PrintedStep): Promise<void> {
  const flags = line.slice(RECOVER.length);
  const { name, peer, dataDir, endpoint } = world.cluster.members.find((member) => !world.lost.has(member))!;
  await restoreByPlan(world, `etcd-warden restore --from-data-dir ${dataDir} --initial-cluster ${name}=${peer} --plan ${flags}`);
  for (const member of world.lost) {
    await powerOn(world, member);
    const join = `etcd-warden member replace ${member.name} --peer-urls ${member.peer} --data-dir ${member.dataDir} --endpoints ${endpoint} --yes`;
    const operator = replacementOperator(world);
    const { code, stdout, stderr } = await world.shell(join, member, operator.see);
    await operator.done();
    if (code !== 0) throw new Error(`${join} failed: ${stdout}${stderr}`);
  }
}

/** A host stays off until a step has to be done on it. */
export async function powerOn({ poweredOff }: World, member: Member): Promise<void> {
  await poweredOff.get(member)?.powerOn();
  poweredOff.delete(member);
}

export type Decision = { readonly kind: 'done'; readonly duty: Duty | undefined } | { readonly kind: 'not-now' | 'unknown' };

/** Whether the operator has to do or decide something, rather than just paste commands. */
export function needsOperator({ decision, commands }: PrintedStep): boolean {
  // This is also true if there are no commands. `member restart` needs the real units of test/nodes.
  return decision || commands.every((line) => SETTING.test(line) || line.startsWith('etcd-warden member restart'));
}

/** Performs the step manually, if an operator can. */
export async function decide(world: World, step: PrintedStep): Promise<Decision> {
  const isLost = world.lost.size > 1 && step.title.startsWith('only if the members cannot be started');
  if (NOT_APPLICABLE.test(step.title) && !isLost) return { kind: 'not-now' };
  // The operator has taken the first alternative, and gone back to a backup.
  const hasLostAllData = world.harmed.size === world.cluster.members.length;
  if (hasLostAllData && step.title.startsWith('otherwise:')) return { kind: 'not-now' };
  for (const [pattern, duty, action] of MANUAL_ACTIONS) {
    const match = pattern.exec(step.title);
    if (match === null) continue;
    await action(world, step, match);
    return { kind: 'done', duty };
  }
  return { kind: 'unknown' };
}

/** `member replace` waits for an operator to move the data, and then to start etcd with the settings that it prints. */
export function replacementOperator(world: World): { readonly see: (text: string) => void; readonly done: () => Promise<unknown> } {
  const { cluster, flags } = world;
  let moving: Promise<ShellResult> | undefined;
  let starting: Promise<unknown> | undefined;
  return {
    see(text) {
      const move = dataCommandsIn(/^move the old data of [^]*/m.exec(text)?.[0] ?? '')[0];
      if (move !== undefined) moving ??= world.shell(move);
      const environment = environmentIn(text);
      const member = cluster.members.find(({ name }) => name === environment['ETCD_NAME']);
      if (member === undefined || environment['ETCD_INITIAL_CLUSTER_STATE'] === undefined) return;
      starting ??= member.restart({ flags: joinFlags(cluster, environment, flags), wait: false });
    },
    async done() {
      const [moved] = await Promise.all([moving, starting]);
      if (moved !== undefined && moved.code !== 0) throw new Error(`the printed move failed: ${moved.stdout}${moved.stderr}`);
    },
  };
}
