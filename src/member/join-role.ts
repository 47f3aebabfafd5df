/** Whether a new member joins as a learner, which does not vote until it has caught up, or directly as a voter. */
import { bugsOf, bugText } from '../etcd/known-bugs.ts';
import type { Member } from '../etcd/types.ts';
import { votersOf } from '../etcd/cluster/voters.ts';

export interface JoinRole {
  readonly as: 'learner' | 'voter';
  readonly why: string;
  readonly warning: string | undefined;
}

/** @param members the current members, without the new member */
export function chooseJoinRole(members: readonly Member[]): JoinRole {
  const voters = votersOf({ members }).length;
  const versions = members.flatMap(({ status }) => status?.version ?? []);
  const harmful = versions.flatMap((version) =>
    bugsOf(version).flatMap((bug) => {
      const verdict = bug.affects.promotion;
      const applies = verdict === 'avoid' || (verdict === 'impossible-alone' && voters === 1);
      return applies ? [{ verdict, text: bugText(bug, version) }] : [];
    }),
  );
  const [bug] = harmful;
  if (bug === undefined) return { as: 'learner', why: 'a learner does not vote until it has caught up', warning: undefined };
  if (voters > 1) return { as: 'voter', why: bug.text, warning: undefined };
  // A second voter is half of the cluster, which accepts no writes until that voter is running.
  return bug.verdict === 'avoid'
    ? {
        as: 'learner',
        why: 'a second voter would block the cluster until it is running',
        warning: `${bug.text}; upgrade to the latest patch release before any other upgrade`,
      }
    : { as: 'voter', why: bug.text, warning: 'once the new member is added, the cluster accepts no writes until that member is running' };
}
