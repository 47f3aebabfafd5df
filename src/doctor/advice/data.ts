/** Advice for members that have different data. */
import { evaluateMemberData } from '../../etcd/hashkv/data-verdict.ts';
import type { Step } from '../../step.ts';
import { replaceAfterLearners } from './members.ts';
import type { Adviser, AdviceFacts } from './types.ts';

export const dataSteps: Adviser = ({ code, measured }, facts) => {
  const { view, warden } = facts;
  if (view === undefined) return [];
  const { kind, wrong, evidence } = evaluateMemberData({ view, hashes: facts.hashes, recorded: facts.recorded });
  const why = evidence[0] ?? measured;
  if (kind === 'named') return wrong.flatMap((member) => replaceAfterLearners(member, why, facts));
  const alarmedIds = view.alarms.filter(({ type }) => type === 'CORRUPT').map(({ memberId }) => memberId);
  const isGone = alarmedIds.length > 0 && alarmedIds.every((id) => id !== 0n && !view.members.some((member) => member.id === id));
  if (alarmedIds.length > 0 && (kind === 'equal' || isGone)) return [disarmStep(facts)];
  if (kind === 'equal') return code === 'members-disagree' ? [compareStep(facts)] : [];
  const title = 'find the member with the wrong data';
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
