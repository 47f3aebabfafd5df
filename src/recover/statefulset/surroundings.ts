/** In a helper pod: finds other recoveries of the same cluster, and announces this one to them. */
import { type Claim, CLAIM_SCHEMA } from '../../format/claim.ts';
import { mergeSuccessions } from '../../format/succession.ts';
import type { OtherHistory } from '../../restore/loss/account/types.ts';
import { listStoredData, readStoredCopies } from '../../restore/loss/stored.ts';
import { listClaims, listRecoveries, publishClaim } from '../../backup/succession/claims.ts';
import { poll, AGAIN } from '../../util/polling.ts';
import { claimedBy } from '../decide/ancestors.ts';
import { findRivalAtStart } from '../decide/pods/rivals.ts';
import type { Surroundings } from '../decide/pods/types.ts';
import { AddressProbe } from '../old-cluster.ts';
import { storedSuccessions } from '../succession.ts';
import { builtOf, type PodJournal } from './journal.ts';
import type { TaskContext } from './task-context.ts';

const POLL_MS = 500;
/** A rival that gives way needs a round of probes, and a write to its stores. */
const GIVE_WAY_MS = 30_000;

export async function observe(journal: PodJournal, context: TaskContext): Promise<Surroundings> {
  const { inputs, cluster, member } = context;
  const probe = new AddressProbe(member, context);
  const [clusters, { claims }, stored] = await Promise.all([
    probe.describeAgain(journal.rebuild.clusters),
    listClaims(inputs.stores, cluster.name, context),
    readStoredWrites(journal, context),
  ]);
  const successions = [...journal.earlier, ...storedSuccessions(context)];
  return { ...(await probe.observe(clusters, [], { claims, successions })), stored };
}

async function readStoredWrites({ restoreRecord }: PodJournal, { inputs, signal }: TaskContext): Promise<OtherHistory[]> {
  const { catalog } = inputs;
  if (catalog === undefined || restoreRecord === undefined) return [];
  const backup = catalog.backups.findLast(({ manifest }) => manifest.clusterId === restoreRecord.clusterId);
  const copies = await readStoredCopies(await listStoredData(catalog, inputs, signal), backup === undefined ? [] : [backup], signal);
  return copies.map(({ history }) => ({ ...history, evidence: { kind: 'forked', after: restoreRecord.revision } }));
}

/** @throws Refusal if a rival stays. The claim is then withdrawn, unless clients may have written to its cluster */
export async function claim(
  { journal, serial }: { readonly journal: PodJournal; readonly serial: number },
  context: TaskContext,
): Promise<void> {
  const { inputs, cluster, member, now, signal } = context;
  const own: Claim = {
    schema: CLAIM_SCHEMA,
    successor: builtOf(journal).restoreRecord.clusterId,
    predecessors: claimedBy(journal, journal.earlier),
    serial,
    time: now().toISOString(),
    clientUrl: member.clientUrl,
  };
  const stores = await publishClaim(inputs.stores, cluster.name, own, context);
  let stored: Awaited<ReturnType<typeof listRecoveries>> | undefined;
  return poll({ timeoutMs: GIVE_WAY_MS, intervalMs: POLL_MS, signal }, async ({ isOverdue }) => {
    const latest = await listRecoveries(stores, cluster.name, context);
    // A store that no longer responds has not withdrawn anything.
    if (stored === undefined || latest.isComplete) stored = latest;
    const successions = mergeSuccessions([...journal.earlier, ...stored.successions]);
    const claims = stored.claims.map((each) => ({ ...each, isLive: false }));
    const rival = findRivalAtStart({ claims, successions }, journal);
    if (rival === undefined) return;
    if (!rival.mayGiveWay || isOverdue()) {
      if (journal.mayHaveServed !== true)
        await publishClaim(stores, cluster.name, { ...own, serial: serial + 1, withdrawn: true }, context);
      throw rival.refusal;
    }
    return AGAIN;
  });
}
