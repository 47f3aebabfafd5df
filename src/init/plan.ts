/** Decides what `init` writes. It reads from this host, etcd and the stores, and changes nothing. */
import { resolve } from 'node:path';
import { DEFAULT_FILE } from '../config/load/default-file.ts';
import { mergeGiven } from '../config/load/given-values.ts';
import { OPTIONS } from '../config/options/table.ts';
import type { Config } from '../config/types.ts';
import type { JobContext } from '../context.ts';
import { refused, usageError } from '../errors.ts';
import { accessOf } from '../etcd/client/access.ts';
import { probeCluster } from '../etcd/cluster/probe.ts';
import type { ClusterView } from '../etcd/types.ts';
import { pushAll } from '../util/arrays.ts';
import { borrowNetworkVariables } from '../util/net/environment.ts';
import { describeCompaction } from './compaction.ts';
import { requireResponsiveDisk } from './directories.ts';
import { addDiskSettings } from './disk-settings.ts';
import { readDraft, type Draft } from './draft.ts';
import { addDrillBinary } from './drill-binary.ts';
import { readEarlierChoices } from './earlier-choices.ts';
import { addEncryption, IDENTITY, type IdentitySource } from './encryption.ts';
import { chooseEndpoints } from './endpoints.ts';
import { planRecord } from './etcd-record.ts';
import { checkExistingKey } from './existing-key.ts';
import { exists, moveAsideCommandOf, readState, type NewFile } from './files.ts';
import { chooseEtcd, type ChosenEtcd, type InitRequest } from './local-etcd.ts';
import { addNetworkAccess, readSavedEnvironment } from './network.ts';
import { isExample } from './packaged-files.ts';
import { planService, type ServicePlan } from './service.ts';
import { addStoreAccess } from './store-access.ts';
import { findUnnamedBackups } from './stores.ts';
import { refuseSpecialFile } from '../disk/special-file.ts';
import { refuseReadableStores } from './readable-stores.ts';

const DEFAULT_STORE = '/var/lib/etcd-warden/backups';

export type InitContext = Omit<JobContext, 'config'>;

export interface InitPlan extends Omit<ServicePlan, 'files'> {
  readonly draft: Draft;
  readonly config: Config;
  readonly etcd: ChosenEtcd;
  readonly view: ClusterView;
  /** Undefined without encryption. */
  readonly identity: IdentitySource | undefined;
  /** The identity cannot decrypt the newest backup, and the warnings say so. */
  readonly hasWarnedOfKey: boolean;
  /** The configuration is last. */
  readonly files: readonly (NewFile & { readonly exists: boolean })[];
  /** The new name of the example configuration, if that is in the way. */
  readonly movesExampleTo: string | undefined;
}

/** @throws WardenError `refused` if a file is in the way or the service could not work; errors of etcd and the stores */
export async function planInit(request: InitRequest, context: InitContext): Promise<InitPlan> {
  const { env, ask } = request;
  const { signal, logger, progress } = context;
  const given = (flag: string): unknown => request.flags[flag] ?? (env[`ETCD_WARDEN_${flag.toUpperCase()}`] || undefined);
  const path = resolve((given('config') as string | undefined) ?? DEFAULT_FILE);
  await refuseSpecialFile(path, 'the service reads its configuration from a file; --dry-run prints the configuration');
  if (mergeGiven(OPTIONS.cluster, { env, flags: request.flags }).has('backup.enabled'))
    throw usageError(
      'init sets up backups, so it does not accept --no-backups or ETCD_WARDEN_BACKUPS',
      'for maintenance alone, write the configuration in docs/maintenance.md#maintenance-without-backups',
    );
  const etcd = await chooseEtcd(request, signal);
  const question = 'Store for the backups (a directory, s3://BUCKET/PREFIX, gs://BUCKET/PREFIX or azure://CONTAINER/PREFIX)';
  const store = (given('to') ?? given('from')) === undefined ? { to: (await ask?.(question, DEFAULT_STORE)) ?? DEFAULT_STORE } : {};
  const flags = { ...request.flags, ...etcd.flags, ...store, cluster: given('cluster') ?? 'main' };
  const { draft, given: first } = readDraft(path, flags, env);
  for (const each of Object.values(first.config.stores)) if (each.type === 'local') await requireResponsiveDisk(each.path, signal);
  const saved = await readSavedEnvironment();
  borrowNetworkVariables(saved?.outside ?? {}, env);
  const storeAccess = await addStoreAccess(draft, Object.values(first.config.stores), env);
  const access = await addNetworkAccess(draft, storeAccess, env, saved);
  const identity = await offerEncryption(draft, first.config, etcd, request);
  if (identity === undefined) await refuseReadableStores(first.config, signal);

  const { config: preliminary } = draft.load();
  progress({ step: 'ask', message: 'querying the members and the stores' });
  const view = await probeCluster(accessOf(preliminary.clusters[draft.cluster]!), { signal, logger });
  const earlier = await readEarlierChoices(path);
  const chosen = chooseEndpoints(preliminary.clusters[draft.cluster]!.endpoints, view, earlier?.endpoints);
  draft.set(draft.option('endpoints'), chosen.endpoints);
  pushAll(draft.notes, describeCompaction(preliminary.clusters[draft.cluster]!));
  const warnings = [...first.warnings, ...access.warnings];
  if (chosen.warning !== undefined) warnings.push(chosen.warning);
  if (given('cluster') === undefined)
    pushAll(warnings, await continueUnnamedBackups(draft, view, identity, { ...context, config: preliminary }));
  pushAll(warnings, await addDiskSettings(draft, { view, etcd, identity, earlier }, { ...context, config: draft.load().config }));
  const keyWarning = await checkExistingKey(draft, identity, { ...context, config: draft.load().config });
  if (keyWarning !== undefined) warnings.push(keyWarning);
  pushAll(warnings, await addDrillBinary(draft, etcd.binary));
  if (identity === undefined)
    warnings.push(
      `the backups are not encrypted${etcd.filesPreset === undefined ? '' : ', and lack the files of the control plane'}: --encrypt changes that`,
    );

  const loaded = draft.load();
  const service = await planService(draft, loaded, access, signal);
  const record = await planRecord(signal);
  return {
    ...service,
    ...(await readExisting([...service.files, ...record.files], { path, content: draft.render() })),
    draft,
    config: loaded.config,
    etcd,
    view,
    identity,
    hasWarnedOfKey: keyWarning !== undefined,
    warnings: [...warnings, ...service.warnings],
  };
}

/** A script gets a key only if it asks for one: a key that nobody has copied is lost with the host. */
async function offerEncryption(
  draft: Draft,
  config: Config,
  etcd: ChosenEtcd,
  { flags, ask }: InitRequest,
): Promise<IdentitySource | undefined> {
  const agrees = async (question: string): Promise<boolean | undefined> => {
    for (;;) {
      const response = await ask?.(`${question} (yes or no)`, 'yes');
      if (response === undefined || /^(y|yes|n|no)$/i.test(response)) return response === undefined ? undefined : /^y/i.test(response);
    }
  };
  const { recipients } = config.clusters[draft.cluster]!.encryption;
  const files = draft.option('backup.files');
  const isWanted = flags['encrypt'] === true || recipients.length > 0 || draft.secrets.has(IDENTITY);
  if (!isWanted && (await agrees('Encrypt the backups? A restore then needs the key, which you must keep outside the cluster.')) !== true) {
    if (draft.has(files)) throw usageError('--backup-files needs encryption', 'add --encrypt or --recipients');
    return undefined;
  }
  const identity = await addEncryption(draft, recipients);
  if (etcd.filesPreset === undefined || draft.has(files) || flags['controlPlaneFiles'] === false) return identity;
  const question =
    'Also back up the CAs and keys of the control plane? A rebuild needs them. The service can then read every file on this host.';
  if ((await agrees(question)) !== false) draft.set(files, [etcd.filesPreset]);
  return identity;
}

/** @returns warnings */
async function continueUnnamedBackups(
  draft: Draft,
  view: ClusterView,
  identity: IdentitySource | undefined,
  context: JobContext,
): Promise<string[]> {
  const backups = await findUnnamedBackups(draft.cluster, view, context);
  const name = backups[0]?.cluster;
  if (name === undefined) return [];
  draft.renameCluster(name);
  const staysPlain = identity !== undefined && backups.some(({ manifest }) => manifest.stored.encryption === 'none');
  return [
    `the store already has backups of this cluster as "${name}", so the service keeps that name, and its retention applies to them: --cluster NAME leaves them alone`,
    ...(staysPlain ? ['the earlier backups stay unencrypted'] : []),
  ];
}

async function readExisting(others: readonly NewFile[], configuration: NewFile): Promise<Pick<InitPlan, 'files' | 'movesExampleTo'>> {
  const aside = `${configuration.path}.example`;
  const movesExample = (await isExample(configuration.path)) && (!(await exists(aside)) || (await isExample(aside)));
  const files = [...others, configuration];
  const states = await Promise.all(files.map(async (file) => (file === configuration && movesExample ? 'missing' : readState(file))));
  const different = files.filter((file, index) => states[index] === 'different' && !('replaces' in file)).map(({ path }) => path);
  if (different.length > 0)
    throw refused(
      `init overwrites nothing, and these files have other content: ${different.join(', ')}`,
      `edit them, or move them aside and run init again: \`${moveAsideCommandOf(different)}\``,
    );
  return {
    files: files.map((file, index) => ({ ...file, exists: states[index] === 'same' })),
    movesExampleTo: movesExample ? aside : undefined,
  };
}
