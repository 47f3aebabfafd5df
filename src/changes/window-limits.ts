/** Names the parts of the recovery window that `restore --at` may refuse: on this host, or from one store alone. Pure. */
import { backupsFor } from '../catalog/choice.ts';
import { sourcesOf } from '../catalog/copies.ts';
import type { Backup, Catalog, Trust } from '../catalog/types.ts';
import { unsignedBackups } from '../catalog/unsigned.ts';
import { timeOfId } from '../format/ids.ts';
import { namedSignerOf } from '../format/signatures.ts';
import { recoveryWindow, type RecoveryWindow, type WindowLimit } from './recovery-window.ts';
import type { KeptChanges } from './retention.ts';

/** The window is shown in whole seconds. */
const PRECISION_MS = 1000;

export function windowLimitsOf(window: RecoveryWindow, catalog: Catalog, changes: KeptChanges): WindowLimit[] {
  const ofStores = (changes.holders ?? []).map((store) => storeLimitOf(store, window, catalog, changes));
  return [unsignedLimitOf(window, catalog), ...ofStores].filter((limit) => limit !== undefined);
}

/**
 * A listing does not show who signed a segment, and an encrypted one hides that from the daemon. But a daemon signs its
 * segments and its backups with one key, and `sign` changes neither. So the change log is in doubt from the trusted
 * backup before the first untrusted one, to the trusted backup after the last.
 */
function unsignedLimitOf({ first, last }: RecoveryWindow, catalog: Catalog): WindowLimit | undefined {
  const { trust } = catalog;
  if (trust === undefined) return undefined;
  const own = backupsFor('current', catalog.backups);
  const trustedTimes = own.filter((backup) => wasTakenWithTrustedKey(backup, trust)).map(({ timeMs }) => timeMs);
  const signedLaterTimes = own.filter((backup) => !wasTakenWithTrustedKey(backup, trust)).map(({ timeMs }) => timeMs);
  const unsignedTimes = unsignedBackups(catalog).flatMap((id) => timeOfId(id) ?? []);

  const trustedBefore = (limitMs: number): number => trustedTimes.findLast((timeMs) => timeMs <= limitMs) ?? -Infinity;
  const relevantAfterMs = trustedBefore(first.timeMs);
  const untrustedTimes = [...signedLaterTimes, ...unsignedTimes].filter((timeMs) => timeMs > relevantAfterMs).toSorted((a, b) => a - b);
  const [oldestMs, newestMs] = [untrustedTimes[0], untrustedTimes.at(-1)];
  if (oldestMs === undefined || newestMs === undefined) return undefined;

  const fromMs = Math.max(first.timeMs, trustedBefore(oldestMs));
  if (fromMs >= last.timeMs) return undefined;
  const untilMs = trustedTimes.find((timeMs) => timeMs > newestMs);
  const period = `from ${timeText(fromMs)} to ${untilMs === undefined ? 'the next signed backup' : timeText(untilMs)}`;
  const message = `the change log ${period} may be unsigned, or signed by a key that is not in signing.trusted. A restore refuses such changes. If you trust them, name the backup, as in \`etcd-warden restore ID --revision N --accept-unsigned --plan\``;
  return { reason: 'unsigned', fromMs, untilMs, message };
}

function wasTakenWithTrustedKey({ manifest: { signature } }: Backup, { keys }: Trust): boolean {
  return signature !== undefined && keys.has(namedSignerOf(signature));
}

/** A store that was added later lacks the start of the window, until it has a copy of the segments and their base backup. */
function storeLimitOf(store: string, { first }: RecoveryWindow, catalog: Catalog, { segments }: KeptChanges): WindowLimit | undefined {
  const backups = catalog.backups.filter((backup) => sourcesOf(backup).includes(store));
  const ownSegments = segments.filter(({ stores }) => stores?.includes(store));
  const untilMs = recoveryWindow({ ...catalog, backups }, ownSegments)?.first.timeMs;
  const hasWholeWindow = untilMs !== undefined && untilMs - first.timeMs < PRECISION_MS;
  if (hasWholeWindow) return undefined;
  const extent = untilMs === undefined ? 'is not possible yet' : `starts only at ${timeText(untilMs)}`;
  return { reason: 'store', store, fromMs: first.timeMs, untilMs, message: `from store ${store} alone, point-in-time recovery ${extent}` };
}

function timeText(timeMs: number): string {
  return `${new Date(timeMs).toISOString().slice(0, 19)}Z`;
}
