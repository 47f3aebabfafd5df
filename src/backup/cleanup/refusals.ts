/** Keeps in the state directory that a backup of this host was refused as another cluster's. */
import { concerns, type Refusal } from '../../catalog/generations/refusal.ts';
import type { Catalog } from '../../catalog/types.ts';
import { statePath } from '../../config/state-directory.ts';
import type { JobContext } from '../../context.ts';
import { asError } from '../../errors.ts';
import { type StateFile, stateFile } from '../../disk/state-file.ts';
import { isRecord } from '../../util/values.ts';

/** A name has one refusal for each set of stores. */
const MAX_REFUSALS = 32;

type StateContext = Pick<JobContext, 'config' | 'logger'>;

export function refusalsPath({ config }: StateContext, cluster: string): string {
  return statePath(config.stateDir, 'refusals', `${cluster}.json`);
}

/** @returns oldest first; none if the file is missing or unreadable */
export async function readRefusals(cluster: string, context: StateContext): Promise<Refusal[]> {
  const { state } = await refusalsFile(refusalsPath(context, cluster)).read();
  return state;
}

/** Replaces an earlier refusal for these stores. Never rejects. */
export async function saveRefusal(catalog: Catalog, refusal: Refusal, context: StateContext): Promise<void> {
  const earlier = await readRefusals(catalog.cluster, context);
  const others = earlier.filter((each) => !concerns(each, catalog));
  await writeRefusals(catalog.cluster, [...others, refusal].slice(-MAX_REFUSALS), context);
}

/** Call this when a backup is stored. Never rejects. */
export async function clearRefusals(catalog: Catalog, context: StateContext): Promise<void> {
  const earlier = await readRefusals(catalog.cluster, context);
  const others = earlier.filter((each) => !concerns(each, catalog));
  if (others.length < earlier.length) await writeRefusals(catalog.cluster, others, context);
}

async function writeRefusals(cluster: string, refusals: Refusal[], context: StateContext): Promise<void> {
  const path = refusalsPath(context, cluster);
  const file = refusalsFile(path);
  try {
    if (refusals.length === 0) await file.remove();
    else await file.write(refusals);
  } catch (error) {
    context.logger.warn({ path, error: asError(error) }, 'cannot update the record of refused backups, which `prune` relies on');
  }
}

function refusalsFile(path: string): StateFile<Refusal[]> {
  return stateFile<Refusal[]>(path, {
    empty: [],
    synced: true,
    encode: (refusals) => refusals,
    decode: (value) => (Array.isArray(value) ? value.filter(isRefusal) : undefined),
  });
}

function isRefusal(value: unknown): value is Refusal {
  if (!isRecord(value)) return false;
  const { cause, time, clusterId, generationIds, acceptedTime = '' } = value;
  const isKnownCause = cause === 'history' || cause === 'clone';
  const isText = (field: unknown): boolean => typeof field === 'string';
  return isKnownCause && Array.isArray(generationIds) && [time, clusterId, acceptedTime, ...generationIds].every(isText);
}
