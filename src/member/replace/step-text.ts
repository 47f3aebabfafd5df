/** Descriptions of the steps of a replacement. */
import type { Command } from '../../step.ts';
import type { DataPaths } from '../../data-dir/data-dir.ts';
import { etcdctl } from '../../etcd/client/etcdctl.ts';
import { hex } from '../../etcd/ids.ts';
import type { ClusterAccess } from '../../etcd/types.ts';
import { labelOf } from '../../etcd/cluster/cluster-view.ts';
import { setAsideCommand, SHELL_STAMP } from '../../platform/shell-commands.ts';
import { joinRoleOf, nameOf, nextStep, subjectOf } from './next-step.ts';
import type { ReplaceState, Step, StepKind } from './types.ts';

export interface PlannedStep {
  readonly step: StepKind;
  readonly by: 'etcd-warden' | 'operator';
  readonly what: string;
  /** Undefined if there is no single command. */
  readonly command: Command | undefined;
}

export interface PlanOptions {
  /** How to reach the healthy members. */
  readonly access: Pick<ClusterAccess, 'endpoints' | 'tls' | 'user'>;
  readonly manager: { readonly commands: { readonly stop: Command; readonly start: Command } } | undefined;
  readonly dataDir: string | undefined;
  /** The names in the data directory that stay in place. */
  readonly staying?: readonly string[] | undefined;
}

const ORDER: readonly StepKind[] = ['move-leader', 'remove', 'stop', 'move-data', 'add', 'start', 'catch-up', 'promote', 'check'];

/** Returns the remaining steps, as far as they are known in advance. */
export function plannedSteps(state: ReplaceState, options: PlanOptions): PlannedStep[] {
  const first = nextStep(state);
  if (first === undefined || first.kind === 'done') return [];
  const subject = subjectOf(state);
  const promotes = !subject.learner && (subject.fresh?.learner ?? joinRoleOf(state, subject).as === 'learner');
  return ORDER.slice(ORDER.indexOf(first.kind)).flatMap((step) => {
    if (step === 'promote' && !promotes) return [];
    const [what, command] = textOf(step, first, state, options);
    const byOperator = options.manager === undefined && (step === 'stop' || step === 'move-data' || step === 'start');
    return [{ step, by: byOperator ? 'operator' : 'etcd-warden', what, command }];
  });
}

function textOf(
  kind: StepKind,
  first: Step,
  state: ReplaceState,
  { manager, dataDir = 'DATA_DIR', access, staying = [] }: PlanOptions,
): readonly [what: string, command: Command | undefined] {
  const subject = subjectOf(state);
  const { old, fresh, peerUrls = [] } = subject;
  const name = nameOf(state);
  switch (kind) {
    case 'move-leader': {
      if (first.kind !== 'move-leader') return ['transfer leadership to another voter', undefined];
      const { from, to } = first;
      return [
        `transfer leadership from ${name} to ${labelOf(to)}`,
        etcdctl({ ...access, endpoints: [from.endpoint ?? ''] }, 'move-leader', hex(to.id)),
      ];
    }
    case 'remove':
      return [
        `remove ${name} from the cluster, so that it no longer counts toward quorum`,
        old && etcdctl(access, 'member', 'remove', hex(old.id)),
      ];
    case 'stop':
      return manager === undefined
        ? [`stop etcd on the host of ${name}, and make sure that nothing restarts it`, undefined]
        : ['stop etcd, and wait until the process has exited', manager.commands.stop];
    case 'move-data':
      return manager === undefined
        ? ['move the old data aside, along with any separate WAL directory; do not delete anything', moveDataCommand({ dataDir })]
        : staying.length > 0
          ? [`move the old data to a subdirectory, and leave ${staying.join(', ')} in place; nothing is deleted`, undefined]
          : ['move the old data aside; nothing is deleted', moveDirectoryCommand(dataDir)];
    case 'add': {
      const { as, why } = joinRoleOf(state, subject);
      const flags = [...(as === 'learner' ? ['--learner'] : []), `--peer-urls=${peerUrls.join(',')}`];
      const args = name.startsWith('-') ? [...flags, '--', name] : [name, ...flags];
      return [`add ${name} again as a ${as}, with its old addresses: ${why}`, etcdctl(access, 'member', 'add', ...args)];
    }
    case 'start':
      return manager === undefined
        ? [`start etcd on ${name} with an empty data directory and the settings that are printed at that step`, undefined]
        : ['set initial-cluster to the current members and initial-cluster-state to existing, and start etcd', manager.commands.start];
    case 'catch-up':
      return ['wait until the member has received all data', undefined];
    case 'promote':
      return ['promote the member to a voter', etcdctl(access, 'member', 'promote', fresh === undefined ? 'ID' : hex(fresh.id))];
    case 'check':
    case 'done':
      return [
        'compare the hashes of all members, one at a time (HashKV blocks writes on the member)',
        etcdctl(access, 'endpoint', 'hashkv', '--cluster'),
      ];
  }
}

/** Leaves the directory itself in place: it can be a mount point, and the etcd user often may not create a new one. */
export function moveDataCommand({ dataDir, walDir }: Pick<DataPaths, 'dataDir'> & Partial<DataPaths>, stamp = SHELL_STAMP): Command {
  return setAsideCommand(dataDir, [`${dataDir}/member`, ...(walDir === undefined ? [] : [walDir])], `.replaced-${stamp}`);
}

function moveDirectoryCommand(dataDir: string): Command {
  return setAsideCommand(dataDir, [dataDir], `.replaced-${SHELL_STAMP}`);
}

export function doneText(step: Step, name: string): string {
  switch (step.kind) {
    case 'move-leader':
      return `leadership was transferred from ${name} to ${labelOf(step.to)}`;
    case 'remove':
      return `${name} (${hex(step.member.id)}) was removed from the cluster`;
    case 'stop':
      return `etcd on ${name} is stopped`;
    case 'move-data':
      return `the old data of ${name} was moved aside`;
    case 'add':
      return `${name} was added as a ${step.as}`;
    case 'start':
      return `${name} was started`;
    case 'catch-up':
      return `${name} has caught up`;
    case 'promote':
      return `${name} is a voter`;
    case 'check':
    case 'done':
      return `${name} was compared with the other members`;
  }
}
