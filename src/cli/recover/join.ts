/** Shows, confirms and runs `recover --join`. */
import { hasApiServer } from '../../recover/decide/order.ts';
import type { JoinDecision } from '../../recover/decide/types.ts';
import { listOldData } from '../../recover/host/old-data.ts';
import { checkJoin, describeNewer, type JoinCheck, joinSteps } from '../../recover/join.ts';
import { type JoinJournal, newJournal } from '../../recover/journal.ts';
import { checkHealth } from '../../recover/kubeadm/health.ts';
import { cleanUpSteps } from '../../recover/next-steps.ts';
import { takeBackSteps, withdrawnOf } from '../../recover/undo.ts';
import type { CommandResult } from '../command.ts';
import { ask, type Call, clusterJson, membersText, perform, resultOf, type Screen } from './call.ts';
import { healthJson, healthText } from './health-text.ts';

export async function join(call: Call, decision: JoinDecision, host: string): Promise<CommandResult> {
  const { context, journal: last, findings } = call;
  const { situation, recorded } = findings;
  const { endpoint, start } = decision;
  const member = start === 'new' ? call.member : last!.member;
  const newRun = async (): Promise<JoinJournal> => {
    const earlier = [...(situation ?? recorded).successions, ...(last === undefined ? [] : withdrawnOf(last))];
    return { ...(await newJournal(member, earlier, context.now())), mode: 'join', joining: { host, endpoint } };
  };
  let journal = start === 'resume' && last?.mode === 'join' ? last : await newRun();
  const takeBack = start === 'take-back' ? takeBackSteps(last!, recorded) : [];
  const checked = await checkJoin(journal, situation, context);
  const screen = await joinScreen(call, decision, { ...checked, journal, steps: [...takeBack, ...joinSteps(journal)] });
  const answer = await ask(call, screen, { what: `stop ${member.name} and join it to the recovered cluster` });
  if (!Array.isArray(answer)) return answer;
  if (start === 'take-back') {
    last!.state = 'undoing';
    await perform(call, last!, takeBack);
    journal = await newRun();
  }
  const outcome = await perform(call, journal, joinSteps(journal));
  const kept = await listOldData(journal);
  const health = hasApiServer(member) ? await checkHealth(member, {}, context.signal) : undefined;
  return resultOf(call, screen, outcome, {
    summary: `JOINED: ${member.name} is a voter of cluster ${journal.successor}.`,
    details: healthText(health, []),
    next: [],
    later: [],
    kept,
    cleanUp: cleanUpSteps(journal, kept),
    isPartial: false,
    json: { clusterId: journal.successor, oldData: kept, survivor: journal.survivor ?? null, kubernetes: healthJson(health, undefined) },
  });
}

async function joinScreen(
  { context, findings: { situation } }: Call,
  { endpoint, start, succession, endsQuorum }: JoinDecision,
  { journal, edits, warnings, steps }: JoinCheck & { readonly journal: JoinJournal; readonly steps: Screen['steps'] },
): Promise<Screen> {
  const { member } = journal;
  const newer = situation === undefined ? journal.newer : succession && (await describeNewer(member, succession, context.signal));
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
        ? `Continue joining ${member.name} to the cluster at ${endpoint}.`
        : `Join ${member.name}, which runs as ${member.label}, to the cluster that is recovered at ${endpoint}.`,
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
      ['lost', newer === undefined ? undefined : `${newer}. The old data is kept`],
      ['edits', edits.length === 0 ? undefined : `${edits.join(', ')}; the original is kept`],
    ],
    warnings: [
      ...warnings,
      ...(endsQuorum ? [`stopping ${member.name} ENDS THE QUORUM of the old cluster, which then accepts no writes`] : []),
    ],
    steps,
    json: { joins: endpoint, ...(current && { oldClusters: [clusterJson(current)], quorum: hasQuorum, endsQuorum, edits }) },
  };
}
