/**
 * No automatic removal touches backups that evidently have another owner. Every function that removes a backup, its
 * host files, its leftovers or its change log takes a {@link Clearance}, which only this file can create.
 */
import { timeOfId } from '../../format/ids.ts';
import { lastingDrillKeysOf } from '../drill-records.ts';
import { type Evidence, ownerByEvidence } from '../generations/evidence.ts';
import { foreignBackups } from '../generations/foreign.ts';
import { isGuest } from '../generations/owner.ts';
import type { Catalog } from '../types.ts';

const ISSUED = Symbol('clearance');

/** Says what belongs to the owner. Retention still decides which of that is removed. */
export interface Clearance {
  readonly [ISSUED]: true;
  /** With the owner that the evidence shows. */
  readonly catalog: Catalog;
  /** The drill records that outlive their backup. */
  readonly lastingDrillKeys: ReadonlySet<string>;
  /** @param wasPublished for objects without a manifest: false if they look like those of a killed backup */
  coversBackup(id: string, wasPublished?: boolean): boolean;
  coversChangeLog(generationId: string): boolean;
}

/** src/backup/cleanup/ask-owner.ts gathers the evidence. */
export function clearanceOf(listed: Catalog, evidence: Evidence, nowMs: number): Clearance {
  const catalog = { ...listed, owner: ownerByEvidence(listed, evidence) };
  const { owner, backups } = catalog;
  const listedIds = new Set(backups.map(({ id }) => id));
  const foreign = foreignBackups(catalog, nowMs);
  const foreignIds = new Set(foreign.map(({ id }) => id));
  const foreignGenerationIds = new Set(foreign.map(({ generationId }) => generationId));
  const lastForeignMs = backups.reduce((last, { id, timeMs }) => (foreignIds.has(id) ? Math.max(last, timeMs) : last), 0);
  const ownGenerationId = owner.kind === 'identified' ? owner.generationId : undefined;
  const isAmongOthers = isGuest(catalog);

  return {
    [ISSUED]: true,
    catalog,
    lastingDrillKeys: lastingDrillKeysOf(catalog),
    coversBackup(id, wasPublished = true) {
      if (listedIds.has(id)) return !foreignIds.has(id);
      if (!isAmongOthers) return true;
      // Objects without a manifest name no generation. A guest takes only those of runs that were killed after the
      // others had stopped: enough for a rebuilt cluster not to fill its disk.
      const isAfterOthers = (timeOfId(id) ?? 0) > lastForeignMs;
      return ownGenerationId !== undefined && !wasPublished && isAfterOthers;
    },
    coversChangeLog: (generationId) => (isAmongOthers ? generationId === ownGenerationId : !foreignGenerationIds.has(generationId)),
  };
}

/** For `delete`: an operator has named this backup, whoever owns it. */
export function clearanceByOperator(catalog: Catalog, backupId: string): Clearance {
  return { ...emptyClearance(catalog), coversBackup: (id) => id === backupId };
}

/** For work that has nothing to remove, and so need not query etcd. */
export function emptyClearance(catalog: Catalog): Clearance {
  return {
    [ISSUED]: true,
    catalog,
    lastingDrillKeys: lastingDrillKeysOf(catalog),
    coversBackup: () => false,
    coversChangeLog: () => false,
  };
}
