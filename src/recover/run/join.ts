/** Prepares and runs `recover --join` on this host. */
import { readSuccession } from '../../backup/succession/in-etcd.ts';
import { probeEndpoints } from '../../etcd/cluster/address-probes.ts';
import { graphOf } from '../../format/succession-graph.ts';
import type { ProcedureOutcome } from '../../member/procedure.ts';
import { isListed } from '../../restore/membership.ts';
import type { Step } from '../../step.ts';
import { withTimeout } from '../../util/timeouts.ts';
import { accessAt, type RecoverContext } from '../context.ts';
import { hasApiServer } from '../decide/order.ts';
import type { JoinDecision } from '../decide/types.ts';
import { listOldData, locateOldData } from '../host/old-data.ts';
import type { LocalMember } from '../host/types.ts';
import { checkJoin, type JoinCheck, joinSteps, readJoinLoss } from '../join.ts';
import { type JoinJournal, newJournal } from '../journal.ts';
import { checkHealth } from '../kubeadm/api-server.ts';
import { takeBackSteps, withdrawnOf } from '../undo.ts';
import { type HostRun, perform, type PreparedRun, withSaveCommand } from './perform.ts';

interface Joined extends Pick<PreparedRun, 'loss'> {
  readonly journal: JoinJournal;
  readonly outcome: ProcedureOutcome;
  /** Where the old data is. */
  readonly kept: readonly string[];
  readonly next: readonly Step[];
  readonly health: Awaited<ReturnType<typeof checkHealth>> | undefined;
}

export interface PreparedJoin extends PreparedRun, JoinCheck {
  /** As it was before any unfinished run. */
  readonly member: LocalMember;
  run(): Promise<Joined>;
}

/** @param joinHost the value of `--join` */
export async function prepareJoin(
  host: HostRun,
  { endpoint, start, succession, mayJoinParallel }: JoinDecision,
  joinHost: string,
): Promise<PreparedJoin> {
  const { context, journal: last } = host;
  const { situation, recorded } = host.readings;
  const unfinished = start === 'new' ? undefined : last;
  const member = unfinished?.member ?? host.member;
  const newRun = async (): Promise<JoinJournal> => {
    // After a take-back, the old data was not read again.
    const origins = graphOf(unfinished?.earlier ?? []).ancestryOf(member.identity?.clusterId).records;
    const earlier = [...(situation ?? recorded).successions, ...origins, ...(last === undefined ? [] : withdrawnOf(last))];
    return { ...(await newJournal(member, earlier, context.now())), mode: 'join', joining: { host: joinHost, endpoint } };
  };
  const planned = unfinished?.mode === 'join' ? unfinished : await newRun();
  const takeBack = unfinished?.mode === 'rebuild' ? takeBackSteps(unfinished, recorded) : [];
  const checked = await checkJoin(planned, situation, context);
  const shown = await readJoinLoss(unfinished ?? planned, { endpoint, succession }, context);
  return {
    ...checked,
    member,
    loss: shown,
    steps: [...takeBack, ...joinSteps(planned)],
    async run() {
      let journal = planned;
      if (unfinished?.mode === 'rebuild') {
        unfinished.state = 'undoing';
        await perform(host, unfinished, takeBack, shown);
        journal = await newRun();
      }
      journal.mayJoinParallel = mayJoinParallel;
      const performed = await perform(host, journal, joinSteps(journal), shown);
      // The steps make the account again, when the member is stopped and the new cluster runs.
      const loss = journal.loss ?? shown;
      const outcome = withSaveCommand(performed, loss, await locateOldData(journal));
      const health = hasApiServer(member) ? await checkHealth(member, {}, context.signal) : undefined;
      return { journal, outcome, loss, kept: await listOldData(journal), health, next: await findStepsAfterJoin(endpoint, context) };
    },
  };
}

// Asks for a backup once the cluster is complete. The backup that `recover` takes lists only its own member.

const READ_TIMEOUT_MS = 3_000;

/** If the cluster does not respond, any join may be the last. */
async function findStepsAfterJoin(endpoint: string, context: RecoverContext): Promise<Step[]> {
  const { signal, cluster } = context;
  const access = accessAt(context, endpoint);
  const read = (limited: AbortSignal) => readSuccession(access, endpoint, { keyPrefix: cluster.keyPrefix, signal: limited });
  const [served, [observed]] = await Promise.all([
    withTimeout(READ_TIMEOUT_MS, signal, read).catch(() => undefined),
    probeEndpoints(access, { signal, timeoutMs: READ_TIMEOUT_MS }),
  ]);
  const succession = served?.own;
  const expected = succession?.members.filter(({ name, voter }) => voter && !succession.lost.includes(name)) ?? [];
  const voters = observed?.voters ?? expected;
  const isLast = expected.every((member) => isListed(member, voters) || voters.some(({ name }) => name === member.name));
  if (!isLast) return [];
  return [
    {
      title: 'take a backup that lists all members',
      where: succession?.host ?? 'the host that ran `recover`',
      commands: ['etcd-warden backup'],
      notes: [
        'if that host has no configuration, use one that has, or add --to with the store, and the flags that encrypt and sign its backups',
      ],
    },
  ];
}
