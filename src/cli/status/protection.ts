/** Reports how well a cluster is protected by its backups, for `status`. */
import { backupsFor, newestFor } from '../../catalog/choice.ts';
import { absenceText } from '../../catalog/find.ts';
import { backupsOfCluster, generationFor } from '../../catalog/generations/owner.ts';
import { otherRestoreChoiceOf } from '../../catalog/restore-latest.ts';
import { type Backup, type Catalog, isProved } from '../../catalog/types.ts';
import type { ProtectionState } from '../../doctor/assessment/protection.ts';
import type { Finding } from '../../doctor/types.ts';
import { memberText } from '../../util/names.ts';
import { count, plural } from '../../util/words.ts';
import { formatAgo, formatDurationShort } from '../../util/units.ts';
import { unrepaired } from '../../etcd/hashkv/recorded-difference.ts';
import type { ClusterView } from '../../etcd/types.ts';
import type { DrillObstacle } from '../../drill/requirements.ts';
import { drillsOn, failedDrill, type DrillRecord } from '../../verify/drill-summary.ts';
import { proofHistory } from '../../verify/proof/history.ts';
import { colored, type Text } from '../output/text.ts';
import { hex } from '../../etcd/ids.ts';

type Protection = ReturnType<typeof protectionJson>;
type ReportedDrill = Omit<DrillRecord, 'atMs'> & { readonly time: string };

/**
 * Returns the JSON fields that docs/reference/json.md describes. Only the running cluster's own backups count as `latest`.
 * @param view the current members of the cluster, or undefined if they are unknown
 */
export function protectionJson(catalog: Catalog, view?: ClusterView) {
  const { backups } = catalog;
  const good = backupsFor('restorable', backups);
  const clusterId = view && hex(view.clusterId);
  const own = backupsOfCluster(catalog, clusterId);
  const latest = newestFor('status', own);
  // An imported snapshot can be restored, but does not show that the cluster has had backups since its time.
  const [firstOwn] = backupsFor('restorable', own);
  const proved = backups.findLast(isProved);
  const disagreement = unrepaired(proofHistory(catalog, generationFor(catalog, clusterId)?.id).disagreement, view);
  return {
    latest: latest && {
      id: latest.id,
      time: timeOf(latest),
      revision: latest.manifest.revision,
      state: latest.state,
      stores: latest.copies.filter(({ verified }) => verified).map(({ store }) => store),
      restoreLatest: otherRestoreChoiceOf(catalog, latest),
    },
    since: good[0] && timeOf(good[0]),
    protectedSince: firstOwn && timeOf(firstOwn),
    backups: backups.length,
    imported: backups.length - backupsFor('own', backups).length,
    partial: backups.filter(({ state }) => state !== 'complete').length,
    suspect: backups.filter(({ suspect }) => suspect !== undefined).length,
    proved: proved?.proof && { id: proved.id, time: timeOf(proved), members: proved.proof.members },
    disagreement,
    drills: [...new Set(backups.flatMap(({ copies }) => copies.map(({ store }) => store)))].map((store) => {
      const known = drillsOn(catalog, store);
      return { store, last: reported(known.last), success: reported(known.sound), failure: reported(failedDrill(known)) };
    }),
  };
}

function timeOf({ timeMs }: { readonly timeMs: number }): string {
  return new Date(timeMs).toISOString();
}

function reported(drill: DrillRecord | undefined): ReportedDrill | undefined {
  if (drill === undefined) return undefined;
  const { atMs, ...rest } = drill;
  return { time: timeOf({ timeMs: atMs }), ...rest };
}

interface ProtectionOptions {
  readonly nowMs: number;
  readonly firstSinceMs: number | undefined;
  /** Unless it is `protected`, a finding explains why. */
  readonly state: ProtectionState;
  /** What these say is not repeated. */
  readonly findings: readonly Finding[];
  readonly drillObstacle?: DrillObstacle | undefined;
  /** `status` fails. A drill on etcd's disk would then strain a cluster that is in trouble. */
  readonly hasFaults?: boolean;
  readonly isVerbose: boolean;
}

export function protectionText(protection: Protection, catalog: Catalog, options: ProtectionOptions): Text {
  const { nowMs, firstSinceMs, state, findings, isVerbose } = options;
  const { latest, proved, drills, protectedSince, backups, imported, partial, suspect } = protection;
  const ago = ({ time }: { readonly time: string }): string => formatAgo(nowMs - Date.parse(time));
  if (firstSinceMs !== undefined) {
    const time = timeOf({ timeMs: firstSinceMs });
    return `the first backup has been in progress since ${time}, ${ago({ time })}`;
  }
  if (latest === undefined) return backups > 0 && !findings.some(({ isRestored }) => isRestored) && unprotectedText(catalog);

  const imports = imported === 0 ? '' : `, ${imported} imported`;
  const total = `since ${protectedSince}: ${count(backups, 'backup')}, ${partial} incomplete, ${suspect} suspect${imports}`;
  const proof =
    proved === undefined
      ? 'none was compared with the cluster'
      : `${proved.id}, ${ago(proved)}, matches ${proved.members.map(memberText).join(', ')}`;
  return [
    state === 'protected' ? colored('green', `protected ${total}`, 'protected') : `backups ${total}`,
    `newest verified backup: ${latest.id}, ${ago(latest)}, revision ${latest.revision}, on ${latest.stores.join(', ')}`,
    latest.restoreLatest && `  not used by a restore: ${latest.restoreLatest.message}`,
    (isVerbose || proved === undefined) && `newest proved backup: ${proof}`,
    drillsText(drills, ago, options),
  ];
}

function unprotectedText(catalog: Catalog): Text {
  const verdict = catalog.unreachable.length === 0 ? 'NOT PROTECTED' : 'BACKUPS UNKNOWN';
  return colored('red', `${verdict}: ${absenceText(catalog, whyUnprotected(catalog))}`);
}

function whyUnprotected({ backups }: Catalog): string {
  const flaws = backups.map(flawOf);
  if (flaws.length === 1) return `the only backup is ${flaws[0]}`;
  const byFlaw = Map.groupBy(flaws, (flaw) => flaw);
  const counts = Array.from(byFlaw, ([flaw, same]) => `${same.length} ${flaw}`);
  return `none of the ${flaws.length} backups counts: ${counts.join(', ')}`;
}

/** @param backup one that does not protect the running cluster */
function flawOf({ state, suspect, copies }: Backup): string {
  if (state === 'damaged') return 'damaged';
  if (suspect !== undefined) return 'suspect';
  return copies.some(({ verified }) => verified) ? 'from another cluster' : 'not verified';
}

const DRILL_ADVICE: Readonly<Record<DrillObstacle | 'none', string>> = {
  none: 'test a restore with `etcd-warden drill`',
  'shared-disk': 'test a restore with `etcd-warden drill --drill-shared-disk`, which can slow etcd down',
  'no-identity': 'run a drill on a host that has the age identity',
};

/** The stores that have never had a drill share a line. */
function drillsText(
  drills: Protection['drills'],
  ago: (drill: ReportedDrill) => string,
  { findings, drillObstacle, hasFaults = false }: ProtectionOptions,
): Text {
  const mustWait = hasFaults && drillObstacle === 'shared-disk';
  const advice = mustWait ? 'run one after the repair' : DRILL_ADVICE[drillObstacle ?? 'none'];
  const hasProblem = (store: string): boolean => findings.some(({ code, subject }) => code === 'drill-failed' && subject === store);
  const shown = drills.filter(({ store }) => !hasProblem(store));
  const untried = shown.filter(({ last, success, failure }) => (last ?? success ?? failure) === undefined).map(({ store }) => store);
  return [
    shown.filter(({ store }) => !untried.includes(store)).map((drill) => drillText(drill, ago, advice)),
    untried.length > 0 && `last successful drill (${plural(untried.length, 'store')} ${untried.join(', ')}): none; ${advice}`,
  ];
}

function drillText(
  { store, last, success, failure }: Protection['drills'][number],
  ago: (drill: ReportedDrill) => string,
  advice: string,
): Text {
  if (failure !== undefined)
    return colored('red', `THE DRILL OF ${store} FAILED ${ago(failure)}: ${failure.reason ?? 'no reason is recorded'}`);
  const inconclusive =
    last?.outcome === 'inconclusive' ? `the last drill (${ago(last)}) could not run: ${last.reason ?? 'no reason is recorded'}` : undefined;
  if (success === undefined) return `last successful drill (store ${store}): none; ${inconclusive ?? advice}`;
  const took = success.recoveryMs === undefined ? '' : `, recovered in ${formatDurationShort(success.recoveryMs)}`;
  const offline = success.level === 'offline' ? ', offline' : '';
  return [`last successful drill (store ${store}): ${success.id ?? ''}, ${ago(success)}${took}${offline}`, inconclusive]
    .filter(Boolean)
    .join('; ');
}
