/** Makes the account of a replacement: the cluster is kept, and the data of one member is moved aside. */
import { isHealthy } from '../../etcd/cluster/voters.ts';
import type { ClusterAccess } from '../../etcd/types.ts';
import type { DataPaths } from '../../data-dir/data-dir.ts';
import { stampOf } from '../../data-dir/moved-away.ts';
import { locateSetAside, stampIn } from '../../data-dir/set-aside.ts';
import type { LossAccount } from '../../restore/loss/account/types.ts';
import { type DataCopy, readAccount } from '../../restore/loss/compare.ts';
import { emptyCopy, readClusterCopy, readDiskCopy, readMemberCopy, unreadableCopy, withHistory } from '../../restore/loss/copies.ts';
import { saveWarningsOf } from '../../restore/loss/save-command.ts';
import { nameOf, subjectOf } from './next-step.ts';
import type { ReplaceRecord, ReplaceState, Symptom } from './types.ts';

interface Replaced {
  readonly state: ReplaceState;
  /** Undefined if the data is on another host. */
  readonly dataPaths: DataPaths | undefined;
  readonly symptoms: readonly Symptom[];
}

/** @throws only when the signal aborts */
export async function readReplaceLoss(replaced: Replaced, access: ClusterAccess, signal: AbortSignal): Promise<LossAccount> {
  const { state, symptoms } = replaced;
  const { old, fresh } = subjectOf(state);
  const oldData = await readOldData(replaced, access, signal);
  // A hash covers all records, and the account compares only the last ones.
  const hasOtherHash = symptoms.some(({ code }) => code === 'different-data' || code === 'corrupt');
  const other = hasOtherHash ? withHistory(oldData, { flaw: 'its data differs from that of the other members' }) : oldData;
  const lastMoved = await readLastMovedData(replaced, signal);
  const staying = state.view.members.filter((member) => member !== old && member !== fresh);
  const kept = await readClusterCopy({ ...state.view, members: staying }, access, signal);
  return readAccount(kept, [other, ...lastMoved], signal);
}

/** Call this after the last step. Returns the command that saves the writes which only the old data has. */
export async function findSaveWarnings({ record }: ReplaceState, dataPaths: DataPaths | undefined, loss: LossAccount): Promise<string[]> {
  if (dataPaths === undefined) return [];
  // The account has read a running member through its endpoint. Its data is on this disk too.
  const onDisk = loss.givenUp.map((givenUp) => ({ ...givenUp, kind: 'disk' as const }));
  const warnings = saveWarningsOf(onDisk, await locateReplacedData(dataPaths, record), 'the cluster');
  return warnings.map((warning) => `warning: ${warning}`);
}

/**
 * The old data is the first that was moved after the removal: a failed start moves its own data aside too. A member
 * that an operator has removed has no record, and the last move counts.
 */
function locateReplacedData(dataPaths: DataPaths, record: ReplaceRecord | undefined): Promise<DataPaths | undefined> {
  return locateSetAside(dataPaths, (oldestFirst) => {
    const replaced = oldestFirst.filter((path) => path.includes('.replaced-'));
    if (record === undefined) return replaced.at(-1);
    const removal = stampOf(new Date(record.since));
    return replaced.find((path) => stampIn(path) >= removal);
  });
}

/** Without a record, nothing shows whether the last move belongs to this replacement, so it counts in addition. */
async function readLastMovedData({ state, dataPaths }: Replaced, signal: AbortSignal): Promise<DataCopy[]> {
  if (state.record !== undefined || dataPaths === undefined || !isOldDataMoved(state)) return [];
  const moved = await locateReplacedData(dataPaths, undefined);
  return moved === undefined ? [] : [await readDiskCopy(moved, signal)];
}

function isOldDataMoved(state: ReplaceState): boolean {
  const { old, fresh } = subjectOf(state);
  return old === undefined && (fresh?.started === true || state.data?.data === 'none');
}

async function readOldData({ state, dataPaths }: Replaced, access: ClusterAccess, signal: AbortSignal): Promise<DataCopy> {
  const { view, record, data } = state;
  const { old } = subjectOf(state);
  const name = nameOf(state);
  const addresses = old?.clientUrls ?? record?.clientUrls ?? [];
  const stray = view.strays.find(({ endpoint }) => addresses.includes(endpoint));
  if (stray !== undefined) return readMemberCopy(name, access, stray.endpoint, signal);
  if (old?.status !== undefined && isHealthy(old)) {
    // What clients write through a member of the cluster reaches the others too.
    return withHistory(await readMemberCopy(name, access, old.status.endpoint, signal), { isWritable: false });
  }
  const isResumed = old === undefined && record !== undefined;
  const moved = isResumed && dataPaths !== undefined ? await locateReplacedData(dataPaths, record) : undefined;
  if (moved !== undefined) return readDiskCopy(moved, signal);
  if (isOldDataMoved(state)) return unreadableCopy('member', name, 'its old data is no longer in its data directory');
  if (dataPaths === undefined) return unreadableCopy('member', name, 'only --data-dir on its host can read its data');
  if (data?.data === 'none') return emptyCopy(dataPaths.dataDir);
  return readDiskCopy(dataPaths, signal);
}
