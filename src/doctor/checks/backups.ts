/**
 * Checks the backups and their stores for a manual run: it lists the stores and tests them with a small object. The
 * daemon assesses its backups itself (daemon/status/cluster-findings.ts).
 */
import { hostname } from 'node:os';
import { readFailedCopies } from '../../backup/failed-copies.ts';
import type { BackupInventory } from '../../backup/inventory/inventory.ts';
import { readLastListing } from '../../backup/inventory/last-listing.ts';
import type { Catalog } from '../../catalog/types.ts';
import type { StoreConfig } from '../../config/types.ts';
import { formatAgo, formatDurationShort } from '../../util/units.ts';
import type { JobContext } from '../../context.ts';
import { asError } from '../../errors.ts';
import { describeNeeds } from '../../kubernetes/encryption/needed-keys.ts';
import { withNextBackupHeadroom } from '../../platform/headroom/rule.ts';
import type { Store } from '../../store/types.ts';
import { type DueCopyFacts, evaluateDueCopies, withDueCopies, withoutRunningUploads } from '../backups/due-copies.ts';
import { failureText, type BackupFacts } from '../backups/facts.ts';
import { assessBackups } from '../assessment/backups.ts';
import { gatherBackupFacts } from '../backups/gather.ts';
import { findWritesLeftBehind } from '../backups/left-behind.ts';
import { readHolders } from '../holders.ts';
import type { BucketFacts } from '../backups/old-versions.ts';
import { checkRootRole } from '../backups/root-role.ts';
import { inspectStoreSettings } from '../backups/store-settings.ts';
import { testWrite, type WriteTestResult } from '../backups/writable.ts';
import { reportOf } from '../report.ts';
import type { OpenedBackups } from '../stored-backups.ts';
import type { DoctorCheck, CheckReport, Finding, CheckContext } from '../types.ts';
import { withSuccessions } from '../../catalog/assemble.ts';
import { readChangesAndBases } from '../../changes/cluster-changes.ts';
import { identifyOwnerForReport } from '../../changes/probe-owner.ts';
import { hex } from '../../etcd/ids.ts';
import { findUnmanagedData } from '../backups/unmanaged.ts';

export const backups: DoctorCheck = {
  name: 'backups',
  async run(checkContext) {
    const { cluster, context } = checkContext;
    const stores = cluster.backup.stores.flatMap((name) => context.config.stores[name] ?? []);
    if (!cluster.backup.enabled) return reportOf('backups', { measured: 'off (backup.enabled is false)', findings: [], gaps: [] });
    const found = await checkContext.stored.read().catch(asError);
    context.signal.throwIfAborted();
    if (found === undefined) {
      const gap = 'the backups, because no store was specified; add --from or a configuration file';
      return reportOf('backups', { measured: 'not checked', findings: [], gaps: [gap] });
    }
    if (found instanceof Error) {
      const gap = `the backups, because a store cannot be opened: ${found.message}`;
      return reportOf('backups', { measured: 'unknown', findings: [], gaps: [gap] });
    }
    return checkBackups(checkContext, stores, found);
  },
};

async function checkBackups(
  checkContext: CheckContext,
  configured: readonly StoreConfig[],
  { stores, catalog: stored }: OpenedBackups,
): Promise<CheckReport> {
  const { cluster, context, succession, probedAtMs } = checkContext;
  const view = checkContext.view.members.length === 0 ? undefined : checkContext.view;
  const last = await readLastListing(cluster, context);
  const known = await identifyOwnerForReport(withSuccessions(stored, succession?.records ?? []), checkContext, context.signal);
  const { catalog, changes } = await readChangesAndBases(stores, known, context);
  const work = view !== undefined && cluster.coordinate ? await readHolders(cluster, view, context) : undefined;
  const sources = { cluster, catalog, changes, last, view, probedAtMs, work };
  const { facts, inventory, notes } = await gatherBackupFacts(sources, context);
  const nowMs = context.now().getTime();
  const assessment = assessBackups(facts, nowMs);

  const listed = new Set(inventory.stores.filter(({ error }) => error === undefined).map(({ store }) => store));
  if (listed.size === 0) return nothingListed(inventory);
  const settings = await inspectStoreSettings(
    checkContext,
    configured.filter(({ name }) => listed.has(name)),
    // Without a configuration file, only the backups provide the cluster name.
    context.config.file === undefined && catalog.backups.length === 0 ? undefined : catalog.cluster,
  );
  const writeTests = await Promise.all(
    stores
      .filter(({ name }) => listed.has(name))
      .map((store) =>
        withNextBackupHeadroom(context.config, catalog.cluster, { expectedBytes: inventory.newest?.storedBytes ?? 0 }, () =>
          testStore(store, settings.buckets.get(store.name), inventory, context),
        ),
      ),
  );
  const leftBehind = await findWritesLeftBehind(checkContext, { stores, catalog, changes }, 'full');
  const copyFacts = await readCopyFacts(checkContext, catalog, facts);
  const missingRole = await checkRootRole(checkContext);
  const unmanaged = await findUnmanagedData(stores, catalog, context, view && hex(view.clusterId));
  // The newest backup warns of the same store, but this host has just checked it.
  const isEphemeral = ({ code }: Finding): boolean => code === 'store-ephemeral';
  const assessed = settings.findings.some(isEphemeral) ? assessment.findings.filter((each) => !isEphemeral(each)) : assessment.findings;
  const report = reportOf('backups', {
    measured: [
      ageText(assessment.counted, nowMs),
      ...keysText(facts),
      ...notes,
      ...(inventory.window?.limits ?? []).map(({ message }) => message),
      ...writeTests.flatMap(({ note }) => note ?? []),
      ...settings.notes,
    ].join('; '),
    findings: [
      ...leftBehind,
      ...missingRole,
      ...withDueCopies(withoutRunningUploads(assessed, copyFacts, nowMs), evaluateDueCopies(copyFacts, nowMs)),
      ...writeTests.flatMap(({ finding }) => finding ?? []),
      ...settings.findings,
    ],
    gaps: [...settings.gaps, ...writeTests.flatMap(({ gap }) => gap ?? [])],
  });
  return { ...report, notes: unmanaged.map(({ message }) => message) };
}

async function readCopyFacts({ cluster, context }: CheckContext, catalog: Catalog, facts: BackupFacts): Promise<DueCopyFacts> {
  const failedCopies = await readFailedCopies(context.config.stateDir, catalog.cluster);
  const onHost = { policy: cluster.retention, timeoutMs: cluster.backup.timeoutMs, host: hostname(), failedCopies };
  return { ...facts, ...onHost, catalog, areNamesConfigured: context.config.file !== undefined };
}

/** Backups may well exist, but the next one cannot be stored anywhere. */
function nothingListed({ stores }: BackupInventory): CheckReport {
  const findings = stores.flatMap(({ store, error }): Finding[] => {
    if (error === undefined) return [];
    const code = error.code === 'store-missing' ? 'store-missing' : 'store-refuses';
    return [{ code, subject: store, measured: `store ${store} cannot be listed: ${failureText(error)}` }];
  });
  return reportOf('backups', { measured: 'unknown', findings, gaps: ['the backups, because no store can be listed'] });
}

/** With Object Lock, a test object could remain for years, so the last backup serves as the write test. */
async function testStore(
  store: Store,
  bucket: BucketFacts | undefined,
  { newest, stores }: BackupInventory,
  context: JobContext,
): Promise<WriteTestResult> {
  const { name } = store;
  if (bucket === undefined || bucket.lock === 'off') return testWrite(store, newest?.storedBytes ?? 0, context);
  const hasNewest = stores.some((one) => one.store === name && one.newestVerifiedMs === newest?.timeMs);
  if (bucket.lock === 'on' && newest !== undefined && hasNewest)
    return { note: `${name} has Object Lock, so the last backup, which it holds, serves as the write test` };
  const why = bucket.lock === 'on' ? 'has Object Lock' : 'may have Object Lock';
  return { gap: `whether ${name} accepts new backups: the bucket ${why}, which could keep a test object for years` };
}

/** Describes the encryption keys that a restore needs. Missing keys are reported as findings. */
function keysText({ newest }: BackupFacts): readonly string[] {
  return newest?.kubernetes?.keys?.some(({ fault }) => fault === undefined) === true ? describeNeeds(newest.kubernetes) : [];
}

function ageText({ newestComplete, counted = 'complete', maxAgeMs, drills, inventory }: BackupFacts, nowMs: number): string {
  const isEveryStoreListed = inventory?.stores.every(({ error }) => error === undefined) === true;
  if (newestComplete === undefined) return isEveryStoreListed ? `no ${counted} backup` : `no ${counted} backup is known`;
  const ago = (ms: number): string => formatAgo(nowMs - ms);
  const provedMs = inventory?.proof.newestProvedMs;
  const drilledMs = drills.stores.flatMap(({ sound: lastSuccess }) => lastSuccess?.atMs ?? []).toSorted((a, b) => b - a)[0];
  return [
    `newest ${counted} backup ${ago(newestComplete.timeMs)} (limit ${formatDurationShort(maxAgeMs)})`,
    provedMs === undefined ? 'none proved' : `proved ${ago(provedMs)}`,
    drilledMs === undefined ? 'no drill' : `drill ${ago(drilledMs)}`,
  ].join(', ');
}
