/**
 * Checks the backups and their stores. A manual run lists the stores and tests them with a small object. The daemon
 * always knows the backup age, proofs and drills (daemon/findings.ts), so a scheduled run checks only the rest: bucket
 * settings and disks.
 */
import { foreignHistory } from '../../backup/generation.ts';
import { surveyOf, type SurveyResult } from '../../backup/survey.ts';
import { type Catalog, isImported } from '../../catalog/types.ts';
import type { StoreConfig } from '../../config/types.ts';
import { formatAgo, formatDurationShort } from '../../config/units.ts';
import type { JobContext } from '../../context.ts';
import { asError } from '../../errors.ts';
import { unrepaired } from '../../etcd/recorded-difference.ts';
import { needsInWords } from '../../kubernetes/encryption/words.ts';
import type { Store } from '../../store/types.ts';
import { failureText, type BackupFacts } from '../backups/facts.ts';
import { judgeBackups } from '../backups/judge.ts';
import type { BucketFacts } from '../backups/old-versions.ts';
import { examineSettings } from '../backups/settings.ts';
import { tryWriting, type Trial } from '../backups/writable.ts';
import { reportOf } from '../report.ts';
import type { StoredBackups } from '../stored.ts';
import type { Check, CheckReport, Finding, Scene } from '../types.ts';

export const backups: Check = {
  name: 'backups',
  async run(scene) {
    const { cluster, context, by } = scene;
    const stores = cluster.backup.stores.flatMap((name) => context.config.stores[name] ?? []);
    if (stores.length === 0) {
      const gap = 'the backups, because the command has no store; add --from or a configuration file';
      return reportOf('backups', { measured: 'unknown', findings: [], gaps: [gap] });
    }
    if (by === 'hand') {
      const found = await scene.stored.read().catch(asError);
      context.signal.throwIfAborted();
      if (found instanceof Error)
        return reportOf('backups', {
          measured: 'unknown',
          findings: [],
          gaps: [`the backups, because a store cannot be opened: ${found.message}`],
        });
      if (found !== undefined) return examineBackups(scene, stores, found);
    }
    const { findings, gaps } = await examineSettings(scene, stores);
    return reportOf('backups', { measured: `settings of ${stores.map(({ name }) => name).join(', ')}`, findings, gaps });
  },
};

async function examineBackups(scene: Scene, configured: readonly StoreConfig[], { stores, catalog }: StoredBackups): Promise<CheckReport> {
  const { cluster, context } = scene;
  const now = context.now();
  const nowMs = now.getTime();
  const survey = surveyOf(catalog, cluster.backup.stores, { policy: cluster.retention, now });
  const facts = { ...factsOf(scene, survey), ...newestKnown(survey, catalog), foreign: foreignTo(scene, catalog) };
  const listed = new Set(survey.stores.filter(({ error }) => error === undefined).map(({ store }) => store));
  if (listed.size === 0) return nothingListed(survey);
  const settings = await examineSettings(
    scene,
    configured.filter(({ name }) => listed.has(name)),
  );
  const trials = await Promise.all(
    stores.filter(({ name }) => listed.has(name)).map((store) => tryStore(store, settings.buckets.get(store.name), survey, context)),
  );
  return reportOf('backups', {
    measured: [ageText(facts, nowMs), ...keysText(facts), ...trials.flatMap(({ note }) => note ?? [])].join('; '),
    findings: [...judgeBackups(facts, nowMs), ...trials.flatMap(({ finding }) => finding ?? []), ...settings.findings],
    gaps: [...settings.gaps, ...trials.flatMap(({ gap }) => gap ?? [])],
  });
}

/** The contents of a store that cannot be listed are unknown, so one verified copy in another store is enough. */
function newestKnown({ stores }: SurveyResult, { backups: all }: Catalog): Pick<BackupFacts, 'counted' | 'newestComplete'> | undefined {
  if (stores.every(({ error }) => error === undefined)) return undefined;
  return {
    counted: 'verified',
    newestComplete: all.findLast((backup) => !isImported(backup) && backup.copies.some(({ verified }) => verified)),
  };
}

function foreignTo({ view, lookedAtMs }: Scene, catalog: Catalog): string | undefined {
  return view.members.length === 0 ? undefined : foreignHistory(catalog, view, lookedAtMs);
}

/** Backups may well exist, but the next one cannot be stored anywhere. */
function nothingListed({ stores }: SurveyResult): CheckReport {
  const findings = stores.flatMap(({ store, error }): Finding[] => {
    if (error === undefined) return [];
    const code = error.code === 'store-missing' ? 'store-missing' : 'store-refuses';
    return [{ code, subject: store, measured: `store ${store} cannot be listed: ${failureText(error)}` }];
  });
  return reportOf('backups', { measured: 'unknown', findings, gaps: ['the backups, because no store can be listed'] });
}

function factsOf({ cluster, view, context: { config } }: Scene, survey: SurveyResult): BackupFacts {
  const { newest, newestComplete, unaccepted, proof, drills } = survey;
  // Without a configuration file, no daemon follows the default schedule.
  const enabled = config.file !== undefined && cluster.drill.schedule.cron !== undefined;
  return {
    cluster: Object.keys(config.clusters).length > 1 ? cluster.name : undefined,
    maxAgeMs: survey.maxAgeMs ?? cluster.backup.maxAgeMs,
    survey,
    newest,
    newestComplete,
    unaccepted,
    disagreement: unrepaired(proof.disagreement, view),
    drills: { enabled, maxAgeMs: cluster.drill.maxAgeMs, stores: drills },
  };
}

/** With Object Lock, a test object could remain for years, so the last backup serves as the write test. */
async function tryStore(
  store: Store,
  bucket: BucketFacts | undefined,
  { newest, stores }: SurveyResult,
  context: JobContext,
): Promise<Trial> {
  const { name } = store;
  if (bucket === undefined || bucket.lock === 'off') return tryWriting(store, newest?.storedBytes ?? 0, context);
  const hasNewest = stores.some((one) => one.store === name && one.newestVerifiedMs === newest?.timeMs);
  if (bucket.lock === 'on' && newest !== undefined && hasNewest)
    return { note: `${name} has Object Lock, so the last backup, which it holds, serves as the write test` };
  const why = bucket.lock === 'on' ? 'has Object Lock' : 'may have Object Lock';
  return { gap: `whether ${name} accepts new backups: the bucket ${why}, which could keep a test object for years` };
}

/** Describes the encryption keys that a restore needs. Missing keys are reported as findings. */
function keysText({ newest }: BackupFacts): readonly string[] {
  return newest?.kubernetes?.keys?.some(({ fault }) => fault === undefined) === true ? needsInWords(newest.kubernetes) : [];
}

function ageText({ newestComplete, counted = 'complete', maxAgeMs, drills, survey }: BackupFacts, nowMs: number): string {
  if (newestComplete === undefined) return `no ${counted} backup`;
  const ago = (ms: number): string => formatAgo(nowMs - ms);
  const provedMs = survey?.proof.newestProvedMs;
  const drilledMs = drills.stores.flatMap(({ sound }) => sound?.atMs ?? []).toSorted((a, b) => b - a)[0];
  return [
    `newest ${counted} backup ${ago(newestComplete.timeMs)} (limit ${formatDurationShort(maxAgeMs)})`,
    provedMs === undefined ? 'none proved' : `proved ${ago(provedMs)}`,
    drilledMs === undefined ? 'no drill' : `drill ${ago(drilledMs)}`,
  ].join(', ');
}
