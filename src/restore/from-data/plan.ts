/**
 * Changes the plan of a file into one for the data of a member: the file does not exist yet. It is written after the member was
 * stopped, and only then copied to the other machines. Pure.
 */
import type { UsingProcess } from '../../local-data/in-use.ts';
import { CARRIED, MAKE_CARRIED } from '../plan/commands.ts';
import { command } from '../plan/shell.ts';
import type { PlanStep, RestorePlan } from '../plan/types.ts';

/** The data of the member, in the folder of a plan. */
export const SAVED_DATA = `${CARRIED}/survivor.db`;

/** The etcd of the member, where the machine has no other. */
const KEPT_PROGRAM = `${CARRIED}/etcd`;

export interface Survivor {
  readonly name: string;
  /** The process that writes to the directory now. */
  readonly usedBy: UsingProcess | undefined;
  /** Why no etcd on this machine can apply the log. */
  readonly noEtcd: string | undefined;
}

export interface PlannedSurvivor extends Survivor {
  readonly dataDir: string;
  readonly walDir: string | undefined;
  /** The etcd that applies the log, if the user named one. */
  readonly etcd: string | undefined;
  /** `--onto` and the flags that it needs; empty without a damaged database. */
  readonly onto: readonly string[];
  /** `etcd-warden backup` with all flags that it needs. */
  readonly backup: string;
  /** The same for `accept-cluster`; undefined without a store. */
  readonly accept: string | undefined;
}

function step(fields: Omit<PlanStep, 'member' | 'answer' | 'notes'> & Partial<Pick<PlanStep, 'answer' | 'notes'>>): PlanStep {
  return { member: undefined, answer: undefined, notes: [], ...fields };
}

/** Steps that write or copy the file. */
const NEEDS_FILE: ReadonlySet<string> = new Set(['fetch', 'export']);

export function withSurvivor(plan: RestorePlan, survivor: PlannedSurvivor): RestorePlan {
  const { steps } = plan;
  const moved = steps.filter(({ name }) => NEEDS_FILE.has(name));
  const others = steps.filter(({ name }) => !NEEDS_FILE.has(name));
  const stopAt = Math.max(
    others.findLastIndex(({ name }) => name === 'stop-etcd' || name === 'stop-clients'),
    0,
  );
  const stop = others[stopAt];
  return {
    ...plan,
    steps: [
      ...(survivor.usedBy === undefined ? [] : [safetyCopy(survivor), ...keepProgram(survivor)]),
      ...others.slice(0, stopAt),
      ...(stop === undefined ? [] : stopSteps(stop, survivor)),
      save(survivor),
      ...moved,
      ...others.slice(stopAt + 1).flatMap((each) => (each.name === 'clean-up' ? [...accept(survivor), cleanUp(each)] : [each])),
    ],
  };
}

function safetyCopy({ name, backup }: PlannedSurvivor): PlanStep {
  return step({
    name: 'safety-copy',
    title: `take a backup of ${name} while it still runs`,
    why: 'it holds nearly everything, and saves the data if a later step fails',
    where: 'this machine',
    commands: [backup],
    notes: ['with users and passwords, etcd may refuse the login while most members are down. Then go on: the next steps need no login'],
  });
}

/** Where etcd runs in a container, the machine has no program of it. */
function keepProgram(survivor: PlannedSurvivor): PlanStep[] {
  const { noEtcd, usedBy } = survivor;
  if (noEtcd === undefined) return [];
  const process = usedBy?.pid ?? '$(pgrep -xo etcd)';
  return [
    step({
      name: 'keep-program',
      title: 'copy the program of the running etcd',
      why: `a later step needs it to apply the log, and ${noEtcd}`,
      where: 'this machine',
      commands: [`(${MAKE_CARRIED} && cp /proc/${process}/exe ${KEPT_PROGRAM} && chmod 0700 ${KEPT_PROGRAM})`],
    }),
  ];
}

/** An old member that returns could form a majority with another one, and clients would write to it. */
function stopSteps(stop: PlanStep, { name, usedBy }: PlannedSurvivor): PlanStep[] {
  const others = {
    ...stop,
    name: 'stop-others',
    title: 'stop all other members of the old cluster, so that none returns',
    why: 'old members that start again can form a cluster beside the new one, and clients would write to it',
    where: 'the machine of each other member',
    notes: [...stop.notes, 'if a machine does not answer, keep it without power or network until its data directory is moved away'],
  };
  if (stop.name !== 'stop-etcd') return [stop];
  return usedBy !== undefined
    ? [
        others,
        { ...stop, title: `stop ${name}`, why: 'its data directory can be used only when no etcd writes to it', where: 'this machine' },
      ]
    : [others];
}

function save({ name, dataDir, walDir, onto, usedBy, noEtcd, etcd = noEtcd && usedBy && KEPT_PROGRAM }: PlannedSurvivor): PlanStep {
  const words = [
    'etcd-warden',
    'export',
    dataDir,
    SAVED_DATA,
    '--force',
    ...(walDir === undefined ? [] : ['--from-wal-dir', walDir]),
    ...onto,
    ...(etcd === undefined ? [] : ['--etcd', etcd]),
  ];
  return step({
    name: 'save',
    title: `save all data of ${name} to a file`,
    why: 'the log of a member holds writes that its database lacks. An etcd of the same release applies them on a copy. The data directory is only read',
    where: 'this machine',
    commands: [`(${MAKE_CARRIED} && ${command(...words)})`],
    answer: `"saved ${dataDir} ..."`,
    notes: [
      'the file is not encrypted, and holds every secret of the cluster',
      ...(noEtcd === undefined || usedBy !== undefined
        ? []
        : [
            `${noEtcd}: add --etcd with the path of one, or the newest writes can be missing. An image of etcd has it as /usr/local/bin/etcd`,
          ]),
    ],
  });
}

function accept({ accept: line }: PlannedSurvivor): PlanStep[] {
  if (line === undefined) return [];
  return [
    step({
      name: 'accept',
      title: 'accept the new cluster',
      why: 'the stores do not know that it follows the old one. Without this, old backups are never removed',
      where: 'this machine',
      commands: [line],
    }),
  ];
}

function cleanUp(last: PlanStep): PlanStep {
  const remove = `rm -r ${CARRIED}`;
  return last.commands.includes(remove) ? last : { ...last, commands: [...last.commands, remove] };
}
