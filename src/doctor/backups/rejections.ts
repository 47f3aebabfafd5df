/** Finds the stores that have received no backup for longer than `maxAge`, while other stores have. Pure. */
import { remedyWithNote } from '../../telemetry/findings/remedy.ts';
import { formatDurationShort } from '../../util/units.ts';
import type { Finding } from '../types.ts';
import type { BackupFacts } from './facts.ts';

const REMEDY = remedyWithNote(
  'Fix the store on the host that takes the backups: `etcd-warden config check --connect` shows the cause.',
  'The next backup that reaches every store clears this finding.',
);

export function evaluateRejections({ inventory, maxAgeMs }: BackupFacts, nowMs: number): Finding[] {
  const { stores = [], directories = [] } = inventory ?? {};
  return stores.flatMap(({ store, rejections = {} }): Finding[] => {
    const { recordedSinceMs, listedSinceMs } = rejections;
    // Each host may have its own directory under this name, so a listing of this one proves nothing.
    const sinceMs = directories.includes(store) ? recordedSinceMs : (listedSinceMs ?? recordedSinceMs);
    if (sinceMs === undefined || nowMs - sinceMs <= maxAgeMs) return [];
    const age = `${formatDurationShort(nowMs - sinceMs)}, the limit is ${formatDurationShort(maxAgeMs)}`;
    return [{ code: 'too-old', subject: store, measured: `store ${store} has received no backup for ${age}`, ...REMEDY }];
  });
}
