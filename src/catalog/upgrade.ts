/**
 * Derives what older manifests and checks lack, in one step before backups are assembled. The manifest itself is never
 * changed: it may be signed, and a copy must write what was stored. Pure.
 *
 * | stored                                                    | read as                                                    |
 * |-----------------------------------------------------------|------------------------------------------------------------|
 * | suspect, only because members had different data          | good, if it has the data of a majority                     |
 * | an import with the modification time of its file          | the time in its name; undated, if a copy has set that time |
 * | no `host`                                                 | the host of its files                                      |
 */
import { timeOfId } from '../format/ids.ts';
import { parseLegacyDisagreement } from '../format/stored-texts.ts';
import type { Manifest, Proof } from '../format/types.ts';
import { getOrCreate } from '../util/values.ts';
import { importTimesOf } from './history/import-times.ts';
import { differenceOf, holdersOf } from './majority.ts';
import type { Backup } from './types.ts';

/** The manifest's verdict, or that of a later check. */
interface StoredVerdict {
  readonly suspect: string | undefined;
  readonly proof: Proof | undefined;
}

type Verdict = Pick<Backup, 'suspect' | 'difference'>;

export type Upgrade = (manifest: Manifest, stored: StoredVerdict) => Verdict & Pick<Backup, 'timeMs' | 'undated' | 'host'>;

/** @param manifests one for each backup of the cluster, because the others supply what a manifest lacks */
export function upgradeAmong(manifests: readonly Manifest[]): Upgrade {
  const membersByGeneration = namedMembersOf(manifests);
  const importTimes = importTimesOf(manifests);
  return (manifest, stored) => {
    const host = manifest.host ?? manifest.files?.host;
    const voters = membersByGeneration.get(manifest.lineage)?.size ?? 0;
    return {
      timeMs: timeOfId(manifest.id)!,
      ...importTimes.get(manifest.id),
      ...(host !== undefined && { host }),
      ...upgradeVerdict(manifest, stored, voters),
    };
  };
}

/** Returns the members that the backups of each generation name. They stand in for a missing number of voters. */
function namedMembersOf(manifests: readonly Manifest[]): ReadonlyMap<string, ReadonlySet<string>> {
  const named = new Map<string, Set<string>>();
  for (const manifest of manifests) {
    const names = getOrCreate(named, manifest.lineage, () => new Set<string>());
    for (const name of holdersOf(manifest, manifest.proof)) names.add(name);
    for (const name of manifest.disagreement?.members ?? []) names.add(name);
  }
  return named;
}

function upgradeVerdict(manifest: Manifest, { suspect, proof }: StoredVerdict, voters: number): Verdict {
  const { disagreement } = manifest;
  if (suspect === undefined) {
    if (disagreement?.wrong === undefined) return { suspect };
    return { suspect, difference: differenceOf(manifest, proof, disagreement.members) };
  }

  const namedInReason = parseLegacyDisagreement(suspect);
  if (namedInReason === undefined) return { suspect };
  // A check names the members only in the text of its reason.
  const others = disagreement?.members ?? namedInReason;
  const holders = holdersOf(manifest, proof);
  const isMajority = holders.length * 2 > Math.max(voters, holders.length + others.length);
  return isMajority ? { suspect: undefined, difference: differenceOf(manifest, proof, others) } : { suspect };
}
