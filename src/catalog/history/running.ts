/**
 * Several clusters can write to one name in a store. Only a recovery or an operator ends a generation. A restore does
 * not, because it may have created a clone. Pure.
 */
import { IMPORTED_LINEAGE } from '../../format/ids.ts';
import { supersededBy } from '../../format/succession.ts';
import type { Acceptance } from '../../format/types.ts';
import { HOUR_MS } from '../../util/units.ts';
import type { Catalog, Generation } from '../types.ts';
import { promotionsOf } from './clones.ts';
import { backupsBeforeForks } from './forks.ts';
import { confirmedLineages, currentGeneration } from './generations.ts';
import { successionsOf } from './successions.ts';

/** A cluster without a backup for this long has ended, even on a monthly schedule. */
const MAX_SILENCE_MS = 32 * 24 * HOUR_MS;
/** Within this time, the original of a copied VM shows itself, even on a daily schedule. */
const FORK_GRACE_MS = 25 * HOUR_MS;

/** `accept-cluster` writes the same kind of fact for a cluster without a backup, with its reason. */
export function isRestoreRecord({ kind, restore, reason }: Acceptance): boolean {
  return kind === 'restore' && (restore !== undefined || reason === undefined);
}

/** Returns the generations before the current one that were the right cluster, and that nothing has ended. */
export function unendedGenerations(catalog: Catalog): Generation[] {
  const { backups, generations, acceptances } = catalog;
  const own = generations.filter(({ lineage, clone }) => lineage !== IMPORTED_LINEAGE && clone !== true);
  if (own.length < 2) return [];
  const confirmed = confirmedLineages(backups, acceptances);
  const decided = confirmedLineages(
    backups,
    acceptances.filter((each) => !isRestoreRecord(each)),
  );
  const lastDecided = own.findLastIndex(({ lineage }) => decided.has(lineage));
  const records = successionsOf(catalog);
  return own
    .slice(Math.max(0, lastDecided), -1)
    .filter(({ lineage, clusterId, released }) => confirmed.has(lineage) && !released && supersededBy(records, clusterId) === undefined);
}

/** Returns the generations that turn out to be clones if this one takes another backup. */
export function generationsOutlivedBy(catalog: Catalog, lineage: string): Generation[] {
  const earlier = unendedGenerations(catalog).find((each) => each.lineage === lineage);
  return earlier === undefined ? [] : catalog.generations.slice(catalog.generations.indexOf(earlier) + 1);
}

export interface ForeignBackup {
  readonly id: string;
  readonly lineage: string;
  readonly reason: string;
}

/** Returns the backups that the rules of the running cluster must not remove. The change log of their lineages stays too. */
export function foreignBackups(catalog: Catalog, nowMs: number): ForeignBackup[] {
  const lineages = new Set(foreignGenerations(catalog, nowMs).map(({ lineage }) => lineage));
  const isUnidentified = catalog.running !== undefined && catalog.running.lineage === undefined;
  const reason = isUnidentified
    ? 'several clusters use this name, and the endpoints do not lead to the one that took it'
    : 'it belongs to another cluster, which may still be running (see release)';
  const foreign = catalog.backups.filter(({ manifest }) => lineages.has(manifest.lineage));
  return [...foreign.map(({ id, manifest: { lineage } }) => ({ id, lineage, reason })), ...backupsOfPossibleOriginal(catalog, nowMs)];
}

function foreignGenerations(catalog: Catalog, nowMs: number): Generation[] {
  const { backups, generations, acceptances, running } = catalog;
  const current = currentGeneration(generations);
  if (running !== undefined && running.lineage !== current?.lineage)
    return generations.filter(({ lineage }) => lineage !== running.lineage);

  const mayRun = ({ lineage, released }: Generation): boolean =>
    !released && backups.some(({ manifest, timeMs }) => manifest.lineage === lineage && timeMs > nowMs - MAX_SILENCE_MS);
  // The original of a promoted clone was seen running, whatever the operator has decided.
  const isPromoted = promotionsOf(acceptances).some(({ lineage }) => lineage === current?.lineage);
  const original = (isPromoted ? generations.slice(-2, -1) : unendedGenerations(catalog)).findLast(mayRun);
  // The generations before the original are its past, which its own rules prune.
  const withItsPast = original === undefined ? [] : generations.slice(0, generations.indexOf(original) + 1);
  const clones = generations.filter((each) => each.clone === true && mayRun(each));
  return [...withItsPast.filter(({ released }) => !released), ...clones];
}

function backupsOfPossibleOriginal(catalog: Catalog, nowMs: number): ForeignBackup[] {
  const last = backupsBeforeForks(catalog, currentGeneration(catalog.generations)?.lineage).at(-1);
  if (last === undefined || nowMs >= last.timeMs + FORK_GRACE_MS) return [];
  const until = new Date(last.timeMs + FORK_GRACE_MS).toISOString();
  const reason = `kept until ${until}: the rules and the raft term changed together, as on a copied VM`;
  return catalog.backups.slice(0, catalog.backups.indexOf(last) + 1).map(({ id, manifest: { lineage } }) => ({ id, lineage, reason }));
}
