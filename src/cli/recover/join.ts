/** Implements `recover --join`. */
import { listOldData } from '../../recover/host/old-data.ts';
import { endpointOf, joinSteps, proposeJoin } from '../../recover/join.ts';
import { type Journal, newJournal } from '../../recover/journal.ts';
import { cleanUpSteps } from '../../recover/next-steps.ts';
import { readSituation } from '../../recover/situation.ts';
import { remainingOf } from '../../recover/steps.ts';
import { withdrawnOf } from '../../recover/undo.ts';
import type { CommandResult } from '../command.ts';
import { textOption } from '../options.ts';
import { ask, type Call, clusterJson, healthyResult, membersText, perform, refuseUnfinished, resultOf, type Screen } from './call.ts';

export async function join(call: Call): Promise<CommandResult> {
  const { invocation, context, member, journal: last } = call;
  const host = textOption(invocation, 'join')!.trim();
  if (last?.state === 'running' && last.joining?.host === host) {
    const { endpoint } = last.joining;
    const steps = remainingOf(joinSteps(last.member, endpoint), last);
    const headline = `Continue joining ${member.name} to the cluster at ${endpoint}.`;
    return confirmAndJoin(call, last, { action: 'join', headline, facts: [], warnings: [], steps, json: { joins: endpoint } });
  }
  refuseUnfinished(last);
  const situation = await readSituation(member, last === undefined ? [] : withdrawnOf(last), context);
  const { current, quorum, successions } = situation;
  const endpoint = endpointOf(host, situation);
  const journal = await newJournal(member, { joining: { host, endpoint }, earlier: successions }, context.now());
  const hasJoined = last?.joining !== undefined && last.state === 'finished' && last.successor === member.identity?.clusterId;
  const proposal = await proposeJoin(situation, { journal, hasJoined }, context);
  if (proposal === undefined)
    return healthyResult(call, `nothing to do: ${member.name} has already joined cluster ${current.clusterId}`, [
      `for a new recovery, start \`recover\` on ${host} first, then run this command again`,
    ]);
  const { succession, endsQuorum, newer, edits, warnings } = proposal;
  return confirmAndJoin(call, journal, {
    action: 'join',
    headline: `Join ${member.name}, which runs as ${member.label}, to the cluster that is recovered at ${endpoint}.`,
    facts: [
      [
        'found',
        [`the old cluster ${current.clusterId ?? 'of unknown ID'} has ${quorum === undefined ? 'no' : 'a'} quorum`, membersText(current)],
      ],
      [
        'data',
        succession === undefined
          ? 'the new cluster does not run yet; this command stops the member and waits for it'
          : `cluster ${succession.successor}, recovered on ${succession.host} at ${succession.time} from revision ${succession.source.revision}`,
      ],
      ['lost', newer === undefined ? undefined : `${newer}. The old data is kept`],
      ['edits', edits.length === 0 ? undefined : `${edits.join(', ')}; the original is kept`],
    ],
    warnings: [
      ...warnings,
      ...(endsQuorum ? [`stopping ${member.name} ENDS THE QUORUM of the old cluster, which then accepts no writes`] : []),
    ],
    steps: joinSteps(member, endpoint),
    json: { joins: endpoint, oldClusters: [clusterJson(current)], quorum: quorum !== undefined, endsQuorum, edits },
  });
}

async function confirmAndJoin(call: Call, journal: Journal, screen: Screen): Promise<CommandResult> {
  const { member } = journal;
  const answer = await ask(call, screen, { what: `stop ${member.name} and join it to the recovered cluster` });
  if (!Array.isArray(answer)) return answer;
  const outcome = await perform(call, journal, joinSteps(member, journal.joining!.endpoint));
  const kept = await listOldData(journal);
  return resultOf(call, screen, outcome, {
    summary: `JOINED: ${member.name} is a voter of cluster ${journal.successor}.`,
    next: [],
    later: cleanUpSteps(journal, kept),
    isPartial: false,
    json: { clusterId: journal.successor, oldData: kept, survivor: journal.survivor ?? null },
  });
}
