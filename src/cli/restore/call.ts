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
  readonly listingError?: WardenError | undefined;
}

interface CallOptions extends Pick<RestoreCall, 'invocation' | 'pods'> {
  /** The work can do without the stores, because a member may still have the data. */
  readonly areStoresOptional?: boolean;
}

type Work = (call: RestoreCall, options: RestoreOptions) => Promise<CommandResult>;
type Backups = Pick<RestoreInputs, 'stores' | 'catalog' | 'changeStores' | 'guardLatest' | 'withBackups'>;

const NO_BACKUPS = { stores: [], catalog: undefined };

/** Does not wait for an unresponsive store if others respond. Where signatures are required, an unsigned backup needs --accept-unsigned. */
const LISTING = { quick: true, signed: true, reusesListing: true, onNewerName: 'caller' } as const;

export async function withRestoreCall({ invocation, pods, areStoresOptional }: CallOptions, work: Work): Promise<CommandResult> {
  async function workWith(settings: ClusterConfig | undefined, backups: Backups, listingError?: WardenError): Promise<CommandResult> {
    const identities = await loadIdentities(settings);
    const options = parseRestoreOptions(invocation, settings, invocation.context.config.stateDir);
    const etcd = await findOwnEtcd(invocation, options, { catalog: backups.catalog, access: settings && accessOf(settings) });
    const inputs = { ...backups, ...etcd, identities, rerun: rerunWithSource(invocation) };
    return work({ invocation, settings, inputs, pods, listingError }, options);
  }

  const { fromDataDir, onto } = invocation.options;
  const isFile = snapshotFileOf(invocation) !== undefined;
  const isMemberDataOnly = fromDataDir !== undefined && onto === undefined;
  // The stores are opened later, and only if a member's database turns out to be damaged.
  if (isFile || isMemberDataOnly)
    return workWith(settingsForFile(invocation.loaded), { ...NO_BACKUPS, withBackups: backupsOnDemand(invocation) });

  let isListed = false;
  try {
    return await withCatalog(
      invocation,
      async (listed) => {
        isListed = true;
        const { stores, settings, catalog } = listed;
        storesNamed(invocation, stores); // rejects an unknown --store
        return withChangeStores(invocation, listed, async (changeStores) =>
          workWith(settings, { stores, catalog, changeStores, guardLatest: await latestGuardFor(invocation, listed) }),
        );
      },
      LISTING,
    );
  } catch (error) {
    const isListingError = !isListed && error instanceof WardenError && error.code !== 'interrupted';
    if (!isListingError || areStoresOptional !== true) throw error;
    return workWith(settingsForFile(invocation.loaded), NO_BACKUPS, error);
  }
}

async function findOwnEtcd(
  { loaded, options: { plan }, instances, context }: RestoreInvocation,
  options: RestoreOptions,
  known: Pick<RestoreInputs, 'catalog' | 'access'>,
): Promise<Pick<RestoreInputs, 'instances' | 'access' | 'isDetected'>> {
  const request = { ...options, ...known, instances, isAssumed: !loaded.hasConnection, printsPlan: plan === true };
  return { ...(await identifyOwnEtcd(request, context)), isDetected: loaded.local !== undefined };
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
