/** Entries and objects of the record of runs. */
import { stampOf } from '../../../src/format/ids.ts';
import type { Signer } from '../../../src/format/signatures.ts';
import { batchKey, encodeBatch } from '../../../src/runs/format.ts';
import type { BackupRun, Run } from '../../../src/runs/types.ts';

export const HOURLY = { cron: '0 * * * *', timeZone: 'UTC' };

export function idAt(time: string, suffix = 'aaaaaa'): string {
  return `${stampOf(new Date(time))}-${suffix}`;
}

/** A daemon's complete backup for the slot at this time. */
export function sampleRun(at: string, fields: Partial<BackupRun> = {}): BackupRun {
  const time = new Date(at).toISOString();
  const start = { kind: 'backup', id: idAt(time, 'rrrrrr'), time, host: 'cp1', by: 'schedule', durationMs: 2_000 } as const;
  return { ...start, outcome: 'complete', schedule: HOURLY, slot: time, backup: idAt(time), stores: [{ store: 'disk' }], ...fields };
}

/** Returns the object that a process writes for this run. */
export function batchOf(cluster: string, run: Run, signer?: Signer): { key: string; body: Buffer } {
  return { key: batchKey(cluster, run.id), body: encodeBatch(cluster, [run], signer) };
}
