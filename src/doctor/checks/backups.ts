/**
 * Checks the backups and their stores for a manual run: it lists the stores and tests them with a small object. The daemon
 * assesses its backups itself (daemon/status/findings.ts).
 */
import { hostname } from 'node:os';
import { readFailedCopies } from '../../backup/failures.ts';
import type { BackupInventory } from '../../backup/inventory/inventory.ts';
import { readLastListing } from '../../backup/inventory/last-listing.ts';
import { withSuccessions } from '../../catalog/assemble.ts';
import { findHiddenBackups, type HiddenReport } from '../../catalog/hidden-backups.ts';
import type { Catalog } from '../../catalog/types.ts';
import { readChangesAndBases } from '../../changes/cluster-changes.ts';
import { identifyOwnerForReport } from '../../changes/probe-owner.ts';
import type { ClusterConfig, StoreConfig } from '../../config/types.ts';
import type { JobContext } from '../../context.ts';
import { withDiskTimeout } from '../../disk/disk-timeout.ts';
import { asError, errorDetails } from '../../errors.ts';
import { redactUser } from '../../etcd/client/etcdctl.ts';
import { withMember } from '../../etcd/client/member-client.ts';
import { hex } from '../../etcd/ids.ts';
import { describeNeeds } from '../../kubernetes/encryption/needed-keys.ts';
import { withNextBackupHeadroom } from '../../platform/headroom/rule.ts';
import type { WantedCluster } from '../../platform/instances/match.ts';
import { findDataDirOnSameDevice } from '../../platform/shared-device.ts';
import { STEPS, testStores } from '../../store/connection-test.ts';
import { isLate } from '../../store/idle-timeout.ts';
import { findMixedOwners } from '../../store/local/owners.ts';
import { withStores } from '../../store/stores.ts';
import type { Store } from '../../store/types.ts';
import { abortAfter } from '../../util/timeouts.ts';
import { formatAgo, formatDurationShort } from '../../util/units.ts';
import { pushAll } from '../../util/values.ts';
import { assessBackups } from '../assessment/backups.ts';
import { findEphemeralStores } from '../backups/ephemeral-stores.ts';
import { type BackupFacts, failureText } from '../backups/facts.ts';
import { gatherBackupFacts } from '../backups/gather.ts';
import { hiddenBackupsFinding } from '../backups/hidden-backups.ts';
import { findWritesLeftBehind } from '../backups/left-behind.ts';
import { evaluateDefaultHold, evaluateVersioning, type BucketFacts } from '../backups/old-versions.ts';
import { findUnmanagedData } from '../backups/unmanaged.ts';
import { readHolders } from '../holders.ts';
import { reportOf } from '../report.ts';
import type { OpenedBackups } from '../stored-backups.ts';
import type { CheckContext, CheckReport, DoctorCheck, Finding } from '../types.ts';
import { type DueCopyFacts, evaluateDueCopies, withDueCopies, withoutRunningUploads } from '../backups/due-copies.ts';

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
  const missingRole = await checkRootRole(checkContext);

  const listed = new Set(inventory.stores.filter(({ error }) => error === undefined).map(({ store }) => store));
  if (listed.size === 0) return nothingListed(inventory, stores, [...missingRole, ...(facts.serviceFailures ?? [])]);
  const responsive = stores.filter((store) => listed.has(store.name) && !isLate(store));
  const settings = await inspectStoreSettings(
    checkContext,
    configured.filter(({ name }) => responsive.some((store) => store.name === name)),
    // Without a configuration file, only the backups provide the cluster name.
    context.config.file === undefined && catalog.backups.length === 0 ? undefined : catalog.cluster,
  );
  const writeTests = await Promise.all(
    responsive.map((store) =>
      withNextBackupHeadroom(context.config, catalog.cluster, { expectedBytes: inventory.newest?.storedBytes ?? 0 }, () =>
        testStore(store, settings.buckets.get(store.name), inventory, context),
      ),
    ),
  );
  const leftBehind = await findWritesLeftBehind(checkContext, { stores, catalog, changes }, 'full').catch(asError);
  context.signal.throwIfAborted();
  const copyFacts = await readCopyFacts(checkContext, catalog, facts);
  const unmanaged = await findUnmanagedData(stores, catalog, context, view && hex(view.clusterId));
  // The newest backup warns of the same store, but this host has just checked it.
  const isEphemeral = ({ code }: Finding): boolean => code === 'store-ephemeral';
  const assessed = settings.findings.some(isEphemeral) ? assessment.findings.filter((each) => !isEphemeral(each)) : assessment.findings;
  const limits = [...notes, ...(inventory.window?.limits ?? []).map(({ message }) => message)];
  const report = reportOf('backups', {
    measured: [
      ageText(assessment.counted, nowMs),
      ...keysText(facts),
      ...limits,
      ...writeTests.flatMap(({ note }) => note ?? []),
      ...settings.notes,
    ].join('; '),
    findings: [
      ...(leftBehind instanceof Error ? [] : leftBehind),
      ...missingRole,
      ...withDueCopies(withoutRunningUploads(assessed, copyFacts, nowMs), evaluateDueCopies(copyFacts, nowMs)),
      ...writeTests.flatMap(({ finding }) => finding ?? []),
      ...settings.findings,
    ],
    gaps: [
      ...settings.gaps,
      ...writeTests.flatMap(({ gap }) => gap ?? []),
      ...(leftBehind instanceof Error ? [`whether the cluster has all writes of its backups: ${leftBehind.message}`] : []),
      ...stores.filter((store) => listed.has(store.name) && isLate(store)).map(({ name }) => `store ${name}, which has stopped responding`),
    ],
  });
  return { ...report, limits, notes: unmanaged.map(({ message }) => message) };
}

async function readCopyFacts({ cluster, context }: CheckContext, catalog: Catalog, facts: BackupFacts): Promise<DueCopyFacts> {
  const failedCopies = await readFailedCopies(context.config.stateDir, catalog.cluster);
  const onHost = { policy: cluster.retention, timeoutMs: cluster.backup.timeoutMs, host: hostname(), failedCopies };
  return { ...facts, ...onHost, catalog, areNamesConfigured: context.config.file !== undefined };
}

/**
 * Backups may well exist, but the next one cannot be stored anywhere. A store that is only late may still accept it.
 * @param known the findings that need no store
 */
function nothingListed(inventory: BackupInventory, stores: readonly Store[], known: readonly Finding[]): CheckReport {
  const late = stores.filter(isLate).map(({ name }) => name);
  const findings = inventory.stores.flatMap(({ store, error }): Finding[] => {
    if (error === undefined) return [];
    const failure = error.code === 'store-missing' ? 'store-missing' : 'store-refuses';
    const code = late.includes(store) ? 'backups-unknown' : failure;
    return [
      {
        code,
        subject: store,
        measured: `store ${store} cannot be listed: ${failureText(error)}`,
        ...(code === 'store-missing' && { cause: error.message }),
      },
    ];
  });
  return reportOf('backups', {
    measured: 'unknown',
    findings: [...findings, ...known],
    gaps: ['the backups, because no store can be listed'],
  });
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
  if (newestComplete === undefined && inventory?.rejection !== undefined) return 'only backups without a trusted signature';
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

// Writes a small object to each store and deletes it. Only a manual `doctor` run does this.

/** A store's retries can take minutes, but an operator is waiting for the result. */
const WRITE_TEST_TIMEOUT_MS = 30_000;

interface WriteTestResult {
  readonly finding?: Finding;
  /** A note for the summary line, which is always shown. */
  readonly note?: string;
  /** What could not be measured. */
  readonly gap?: string;
}

/**
 * @param nextBytes the expected size of the next backup, for which a local store must have space
 * @throws only when the context's signal aborts
 */
async function testWrite(store: Store, nextBytes: number, context: Pick<JobContext, 'signal' | 'progress'>): Promise<WriteTestResult> {
  const { name } = store;
  const refused = (measured: string): WriteTestResult => ({
    finding: { code: 'store-refuses', subject: name, measured: `store ${name}: ${measured}` },
  });
  const signal = abortAfter(WRITE_TEST_TIMEOUT_MS, context.signal);
  try {
    await store.check(nextBytes, { signal });
    const [tried] = await testStores([store], { signal, progress: context.progress }, STEPS);
    const { done = [], error } = tried ?? {};
    const findMixed = (): Promise<string | undefined> => withDiskTimeout(store.location, () => findMixedOwners(store.location), { signal });
    const mixed = error === undefined && store.kind === 'local' ? await findMixed() : undefined;
    if (mixed !== undefined) return refused(mixed);
    const lost = store.remarks?.find(({ code }) => code === 'backups-lost');
    if (error === undefined) return lost === undefined ? {} : { finding: { code: 'backups-lost', subject: name, measured: lost.message } };
    // Some users grant no delete permission, and prune from a different host.
    if (done.includes('read') && done.includes('list'))
      return { note: `${name} does not permit etcd-warden to delete, so a small test object remains there` };
    return refused(failureText(error));
  } catch (thrown) {
    context.signal.throwIfAborted();
    if (signal.aborted) return refused(`a small object could not be written and read back within ${WRITE_TEST_TIMEOUT_MS / 1000} s`);
    return refused(failureText(errorDetails(asError(thrown))));
  }
}

// Checks that the etcd user may take snapshots. A probe does not show that, because it needs no role.

async function checkRootRole({ view, access, context }: CheckContext): Promise<Finding[]> {
  const endpoint = view.members.find(({ readMs }) => readMs !== undefined)?.endpoint;
  if (endpoint === undefined) return [];
  // The members check reports a member that fails for another reason.
  const hasRole = await withMember(access, endpoint, (client) => client.hasRootRole(context.signal)).catch(() => undefined);
  if (hasRole !== false) return [];
  const user = redactUser(access.user) ?? 'of the client certificate';
  return [{ code: 'root-role-missing', measured: `user ${user} lacks the root role, which a snapshot needs` }];
}

// Inspects the stores themselves: what buckets do with deleted backups, and which disk holds each local store.

export interface StoreSettings {
  readonly findings: readonly Finding[];
  readonly gaps: readonly string[];
  /** Optional checks without a result. Unlike gaps, they never change the exit code. */
  readonly notes: readonly string[];
  /** Facts by store name. */
  readonly buckets: ReadonlyMap<string, BucketFacts>;
}

/**
 * @param storedName the name of the cluster in the stores, or undefined if that is unknown
 * @throws only when the signal aborts
 */
async function inspectStoreSettings(
  { cluster, context, view }: CheckContext,
  stores: readonly StoreConfig[],
  storedName: string | undefined,
): Promise<StoreSettings> {
  const toQuery = stores.filter((store) => store.type !== 'local');
  const buckets = new Map<string, BucketFacts>();
  const inspected = await Promise.all(
    toQuery.map(async (store) => {
      const [facts, { hidden, unchecked }] = await Promise.all([
        store.type === 'azure' ? undefined : import('../backups/buckets.ts').then(({ queryBucket }) => queryBucket(store, context)),
        searchStore(store.name, storedName, context),
      ]);
      if (facts !== undefined) buckets.set(store.name, facts);
      // The old versions may be the only copies, so there is no advice to expire them.
      const problems =
        hidden.length > 0 ? hidden.map(hiddenBackupsFinding) : store.type === 'azure' ? [] : evaluateVersioning(store, facts!);
      if (store.type !== 'azure') pushAll(problems, evaluateDefaultHold(store, facts!));
      return { problems, unchecked: facts?.versions === 'not-kept' ? [] : unchecked };
    }),
  );
  const findings = inspected.flatMap(({ problems }) => problems);
  const endpoints = view.members.flatMap(({ askedAt }) => askedAt ?? []);
  pushAll(findings, await findSharedDevices(cluster, stores, { endpoints, clusterIds: [hex(view.clusterId)] }));
  for (const { message, ...limit } of await findEphemeralStores(stores)) findings.push({ ...limit, measured: message });
  return {
    findings,
    gaps: [...buckets.values()].flatMap(({ gaps }) => gaps),
    notes: inspected.flatMap(({ unchecked }) => unchecked),
    buckets,
  };
}

/** Other checks report a store that cannot be opened. */
async function searchStore(name: string, cluster: string | undefined, { config, logger, signal }: JobContext): Promise<HiddenReport> {
  return withStores(config, [name], logger, (opened) => findHiddenBackups(opened, cluster, signal)).catch(() => {
    signal.throwIfAborted();
    return { hidden: [], unchecked: [] };
  });
}

/**
 * Finds local stores that share a disk with etcd on this host. A rate-limited backup there is harmless if another store
 * has a copy elsewhere.
 */
async function findSharedDevices(
  { backup: { maxRate }, dataDir }: Pick<ClusterConfig, 'backup' | 'dataDir'>,
  stores: readonly StoreConfig[],
  wanted: WantedCluster,
): Promise<Finding[]> {
  const findings: Finding[] = [];
  for (const store of stores) {
    if (store.type !== 'local') continue;
    const shared = await findDataDirOnSameDevice(store.path, dataDir, wanted);
    if (shared === undefined) continue;
    const measured = `store ${store.name} (${store.path}) is on the same disk as ${shared}, the etcd data directory`;
    findings.push({ code: 'shared-device', subject: store.name, measured });
  }
  return maxRate > 0 && findings.length < stores.length ? [] : findings;
}
