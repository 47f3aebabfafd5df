/** Opens what a restore, a preview or a plan reads: the stores, the keys and the etcd of this host. */
import { loadIdentities } from '../../archive/age/age.ts';
import type { ClusterConfig } from '../../config/types.ts';
import { WardenError } from '../../errors.ts';
import { accessOf } from '../../etcd/client/access.ts';
import { identifyOwnEtcd } from '../../restore/own-etcd.ts';
import type { RestoreInputs, RestoreOptions } from '../../restore/prepare/prepare.ts';
import type { CommandResult } from '../command.ts';
import { rerunWithSource } from '../rerun.ts';
import { latestGuardFor, settingsForFile, storesNamed, withCatalog, withChangeStores } from '../selection.ts';
import { backupsOnDemand } from './base-backups.ts';
import type { RestoreInvocation } from './flags.ts';
import { parseRestoreOptions, snapshotFileOf } from './options.ts';
import type { GivenStatefulSet } from './statefulset.ts';

export interface RestoreCall {
  readonly invocation: RestoreInvocation;
  readonly settings: ClusterConfig | undefined;
  readonly inputs: RestoreInputs;
  /** Set if the plan is for a StatefulSet. */
  readonly pods: GivenStatefulSet | undefined;
  /** Why the stores could not be listed. Set only if they are optional. */
  readonly listingError?: WardenError;
}

export interface RestoreRequest extends Pick<RestoreCall, 'invocation' | 'pods'> {
  /** The work can do without the stores, because a member may still have the data. */
  readonly areStoresOptional?: boolean;
}

type Work = (call: RestoreCall, options: RestoreOptions) => Promise<CommandResult>;

const NO_BACKUPS = { stores: [], catalog: undefined };

export function withRestoreCall(request: RestoreRequest, work: Work): Promise<CommandResult> {
  const { fromDataDir, onto } = request.invocation.options;
  const isFile = snapshotFileOf(request.invocation) !== undefined;
  const isMemberDataOnly = fromDataDir !== undefined && onto === undefined;
  return isFile || isMemberDataOnly ? runWithoutStores(request, work) : runWithStores(request, work);
}

/** The stores are opened later, and only if a member's database turns out to be damaged. */
async function runWithoutStores({ invocation, pods }: RestoreRequest, work: Work): Promise<CommandResult> {
  const settings = settingsForFile(invocation.loaded);
  const inputs = await loadInputs(invocation, settings, NO_BACKUPS);
  return run({ invocation, settings, inputs: { ...inputs, withBackups: backupsOnDemand(invocation) }, pods }, work);
}

async function runWithStores({ invocation, pods, areStoresOptional }: RestoreRequest, work: Work): Promise<CommandResult> {
  let isListed = false;
  try {
    return await withCatalog(
      invocation,
      async (backupSource) => {
        isListed = true;
        const { stores, settings, catalog } = backupSource;
        storesNamed(invocation, stores); // rejects an unknown --store
        return withChangeStores(invocation, backupSource, async (changeStores) => {
          const guardLatest = await latestGuardFor(invocation, backupSource);
          const inputs = await loadInputs(invocation, settings, { stores, catalog, changeStores, guardLatest });
          return run({ invocation, settings, inputs, pods }, work);
        });
      },
      // Do not wait for an unresponsive store if others respond. Where signatures are required, an unsigned backup needs --accept-unsigned.
      { quick: true, signed: true, reusesListing: true, onNewerName: 'caller' },
    );
  } catch (error) {
    const isListingError = !isListed && error instanceof WardenError && error.code !== 'interrupted';
    if (!isListingError || areStoresOptional !== true) throw error;
    const settings = settingsForFile(invocation.loaded);
    const inputs = await loadInputs(invocation, settings, NO_BACKUPS);
    return run({ invocation, settings, inputs, pods, listingError: error }, work);
  }
}

async function loadInputs(
  invocation: RestoreInvocation,
  settings: ClusterConfig | undefined,
  backups: Pick<RestoreInputs, 'stores' | 'catalog' | 'changeStores' | 'guardLatest'>,
): Promise<RestoreInputs> {
  return {
    ...backups,
    identities: await loadIdentities(settings),
    access: settings && accessOf(settings),
    isDetected: invocation.loaded.local !== undefined,
    rerun: rerunWithSource(invocation),
  };
}

async function run(call: RestoreCall, work: Work): Promise<CommandResult> {
  const { invocation, settings } = call;
  const options = parseRestoreOptions(invocation, settings, invocation.context.config.stateDir);
  return work(await withOwnEtcd(call, options), options);
}

async function withOwnEtcd(call: RestoreCall, options: RestoreOptions): Promise<RestoreCall> {
  const { invocation, inputs } = call;
  const request = {
    ...options,
    catalog: inputs.catalog,
    access: inputs.access,
    isAssumed: !invocation.loaded.hasConnection,
    printsPlan: invocation.options.plan === true,
  };
  return { ...call, inputs: { ...inputs, ...(await identifyOwnEtcd(request, invocation.context)) } };
}

/** Checks the flags first, because the StatefulSet module needs the YAML package, which is slow to load. */
export async function readStatefulSetIfPlanned(invocation: RestoreInvocation): Promise<RestoreCall['pods']> {
  const { options, loaded } = invocation;
  if (options.plan !== true) return undefined;
  const platform = options.platform?.toLowerCase() ?? settingsForFile(loaded)?.restore.platform;
  if (options.manifest === undefined && platform !== 'statefulset') return undefined;
  const { readStatefulSet } = await import('./statefulset.ts');
  return readStatefulSet(invocation);
}
