/** Advice for members that have different data, or that drop writes. */
import { evaluateMemberData } from '../../etcd/hashkv/data-verdict.ts';
import type { Step } from '../../step.ts';
import { replaceAfterLearners } from './members.ts';
import type { Adviser, AdviceFacts } from './types.ts';
import { labelOf } from '../../etcd/cluster/cluster-view.ts';
import { votersOf } from '../../etcd/cluster/voters.ts';
import type { ClusterView, Member } from '../../etcd/types.ts';

export const dataSteps: Adviser = ({ code, measured }, facts) => {
  const { view, warden } = facts;
  if (view === undefined) return [];
  const { kind, wrong, evidence } = evaluateMemberData({ view, hashes: facts.hashes, recorded: facts.recorded });
  const why = evidence[0] ?? measured;
  if (view.divergence !== undefined) return divergenceSteps(view, wrong, why, facts);
  if (kind === 'named') return wrong.flatMap((member) => replaceAfterLearners(member, why, facts));
  const alarmedIds = view.alarms.filter(({ type }) => type === 'CORRUPT').map(({ memberId }) => memberId);
  const isGone = alarmedIds.length > 0 && alarmedIds.every((id) => id !== 0n && !view.members.some((member) => member.id === id));
  if (alarmedIds.length > 0 && (kind === 'equal' || isGone)) return [disarmStep(facts)];
  if (kind === 'equal') return code === 'members-disagree' ? [compareStep(facts)] : [];
  const title = 'find the member with the wrong data';
  // An only member has no other data to be compared with.
  if (view.members.length === 1 && alarmedIds.length > 0)
    return [
      { title: 'go back to the newest backup', why, commands: [warden('recover', facts.newestBackup ?? '--latest')], decision: true },
      { ...disarmStep(facts), title: 'or disarm CORRUPT, if you know that the data is correct', why: undefined },
    ];
  if (facts.hashes === undefined)
    return [{ title, why, commands: [warden('doctor')], answer: 'the wrong member, and the command that replaces it' }];
  return [
    {
      title,
      why,
      commands: [],
      notes: ['start any stopped members, and check again: the data of the majority is correct'],
      decision: true,
    },
  ];
};

/** Only a backup compares the sides with the backed-up history. It also saves the data before anything is changed. */
function divergenceSteps(view: ClusterView, wrong: readonly Member[], why: string, facts: AdviceFacts): Step[] {
  const title = 'take a backup: it shows which members continue the backed-up history';
  const check = facts.hasStore && facts.recorded === undefined ? [{ title, why, commands: [facts.warden('backup')] }] : [];
  if (wrong.length > 0) return [...check, ...repairSteps(view, wrong, why, facts)];
  if (check.length > 0) return [...check, { title: 'check again', commands: [facts.warden('doctor')] }];
  const notes = [
    'start any stopped members, and take another backup',
    'otherwise save each side with `etcdctl --endpoints MEMBER snapshot save FILE`, and compare the files with `etcd-warden diff`',
    'a majority with a lower revision may be the side that lost its data',
  ];
  return [{ title: 'find out which members have the correct data; change no member until then', why, commands: [], notes, decision: true }];
}

/** Other causes need an operator, so the finding's own remedy applies. */
export const writeSteps: Adviser = ({ measured }, facts) => {
  const { view, warden } = facts;
  const dropping = view?.members.filter(({ writeFailure }) => writeFailure === 'dropped') ?? [];
  if (view === undefined || dropping.length === 0) return [];
  const title = 'back up the data that the members still serve';
  // The raft index has moved back, which a backup would otherwise refuse.
  const backup = {
    title,
    why: measured,
    commands: [warden('backup', '--accept-cluster', ...(facts.hasStore ? [] : ['--to', 'DIRECTORY']))],
  };
  return [...(isRepairable(view, dropping) ? [] : [{ ...backup, decision: true }]), ...repairSteps(view, dropping, measured, facts)];
};

/** A new member gets its data from the cluster, so at least half of the voters must have the correct data. */
function isRepairable(view: ClusterView, wrong: readonly Member[]): boolean {
  return view.voters - votersOf({ members: wrong }).length >= view.voters / 2;
}

function repairSteps(view: ClusterView, wrong: readonly Member[], why: string, facts: AdviceFacts): Step[] {
  if (isRepairable(view, wrong)) return wrong.flatMap((member) => replaceAfterLearners(member, why, facts));
  return [
    {
      title: 'restore the cluster from the newest backup',
      why: `too few members remain to replace ${wrong.map(labelOf).join(', ')}: ${why}`,
      commands: [facts.warden('restore', '--latest', '--plan', ...(facts.hasStore ? [] : ['--from', 'DIRECTORY']))],
      decision: true,
    },
  ];
}

/** Applies when the member with the wrong data has since been replaced. */
function compareStep({ warden }: AdviceFacts): Step {
  return {
    title: 'take a backup to confirm that the members have the same data again',
    why: 'the last hash comparison of a backup found different data, and the wrong member has since been replaced',
    commands: [warden('backup')],
    answer: '"complete"',
  };
}

/** Only an operator can know whether the remaining data is correct. */
function disarmStep({ etcdctl }: AdviceFacts): Step {
  return {
    title: 'disarm CORRUPT, if all hashes agree and you know that the data is correct',
    why: 'the alarm stays active after the wrong member was replaced, and etcd accepts no writes until you disarm it',
    commands: [etcdctl(undefined, 'endpoint', 'hashkv', '--cluster'), etcdctl(undefined, 'alarm', 'disarm')],
    decision: true,
  };
}
