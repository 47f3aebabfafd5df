/** Shows, confirms and runs `recover --join`. */
import type { JoinDecision } from '../../recover/decide/types.ts';
import { cleanUpSteps } from '../../recover/next-steps.ts';
import { type PreparedJoin, prepareJoin } from '../../recover/run/join.ts';
import type { CommandResult } from '../command.ts';
import { type Call, confirmScreen, clusterJson, membersText, resultOf, type Screen } from './call.ts';
import { healthJson, healthText } from './health-text.ts';
import { memberText } from '../../util/names.ts';

export async function join(call: Call, decision: JoinDecision, host: string): Promise<CommandResult> {
  const prepared = await prepareJoin(call, decision, host);
  const { member } = prepared;
  const screen = joinScreen(call, decision, prepared);
  const answer = await confirmScreen(call, screen, { what: `stop ${memberText(member.name)} and join it to the recovered cluster` });
  if (answer.kind === 'dry-run') return answer.result;
  const { journal, outcome, loss, kept, health, next } = await prepared.run();
  return resultOf(call, { ...screen, loss }, outcome, {
    summary: `JOINED: ${memberText(member.name)} is a voter of cluster ${journal.successor}.`,
    details: healthText(health, []),
    next,
    later: [],
    kept,
    cleanUp: cleanUpSteps(journal, kept),
    isPartial: false,
    json: { clusterId: journal.successor, oldData: kept, survivor: journal.survivor ?? null, kubernetes: healthJson(health, undefined) },
  });
}

function joinScreen(
  { readings: { situation } }: Call,
  { endpoint, start, succession, endsQuorum }: JoinDecision,
  { member, edits, warnings, steps, loss }: PreparedJoin,
): Screen {
  const current = situation?.current;
  const hasQuorum = situation?.quorum !== undefined;
  const found = current && [
    `the old cluster ${current.clusterId ?? 'of unknown ID'} has ${hasQuorum ? 'a' : 'no'} quorum`,
    membersText(current),
  ];
  return {
    action: 'join',
    headline:
      start === 'resume'
        ? `Continue joining ${memberText(member.name)} to the cluster at ${endpoint}.`
        : `Join ${memberText(member.name)}, which runs as ${member.label}, to the cluster that is recovered at ${endpoint}.`,
    facts: [
      [
        'found',
        start === 'take-back' ? 'the recovery on this host is unfinished, and no client has seen it. It is taken back first' : found,
      ],
      [
        'data',
        succession === undefined
          ? 'the new cluster does not run yet; this command stops the member and waits for it'
          : `cluster ${succession.successor}, recovered on ${succession.host} at ${succession.time} from revision ${succession.source.revision}`,
      ],
      ['edits', edits.length === 0 ? undefined : `${edits.join(', ')}; the original is kept`],
    ],
    warnings: [
      ...warnings,
      ...(endsQuorum ? [`stopping ${memberText(member.name)} ENDS THE QUORUM of the old cluster, which then accepts no writes`] : []),
    ],
    loss,
    steps,
    json: { joins: endpoint, ...(current && { oldClusters: [clusterJson(current)], quorum: hasQuorum, endsQuorum, edits }) },
  };
}
