/** Decides everything about a restore before anything is written: the backup, the new cluster, and all reasons to refuse. */
import type { JobContext } from '../../context.ts';
import { requireKnownSchema } from '../../mvcc/schema.ts';
import { listInstances } from '../../platform/instances/list.ts';
import { parseOwner } from '../build/directory/location.ts';
import { refuseControlCharacters } from '../build/identity.ts';
import { chooseMinor, type ChosenMinor, readInstalledEtcdVersion } from '../build/versions.ts';
import { type MemberOptions, requireLocalMember, resolveMembers } from '../build/targets.ts';
import { draftNewRestore } from './attempt.ts';
import { chooseMembers } from './choose-members.ts';
import { searchLeases } from './leases.ts';
import { type OpenedSource, openSource } from './open-source.ts';
import { isPlan } from './purpose.ts';
import type { PreparedRestore, RestoreInputs, RestoreOptions } from './types.ts';

export type { PreparedRestore, RestoreInputs, RestoreOptions };

interface OpenRestore extends PreparedRestore {
  /** Prepares the same data for other members. Closing either result closes both. */
  withMembers(members: MemberOptions): Promise<PreparedRestore>;
}

/**
 * Returns the refusals of the checks instead of throwing them, so that a plan can show them all. The caller must close the result.
 * @throws WardenError for invalid options, or if there is no such backup
 */
export async function prepareRestore(options: RestoreOptions, inputs: RestoreInputs, context: JobContext): Promise<OpenRestore> {
  validateOptions(options);
  // Start `etcd --version` now, because it takes a moment. It is awaited below, unless another error comes first.
  const installedVersion = readInstalledEtcdVersion(context.signal);
  installedVersion.catch(() => undefined);
  const owner = options.owner === undefined ? undefined : await parseOwner(options.owner, context.signal);

  const opened = await openSource(options, inputs, context);
  try {
    const withInstances = { ...inputs, instances: inputs.instances ?? (await listInstances(context.signal)) };
    const minor = await chooseEtcdRelease(options, opened, installedVersion);
    const leases = await searchLeases(options, opened, { ...inputs, stores: opened.stores ?? inputs.stores }, context);
    const prepareFor = async (chosen: RestoreOptions): Promise<PreparedRestore> => {
      const members = await chooseMembers(chosen, opened, withInstances, context.signal);
      const { draft, checked } = await draftNewRestore({ options: chosen, opened, members, minor, owner, leases }, withInstances, context);
      return {
        ...checked,
        request: draft.request,
        platform: draft.locations.platform,
        clusterIds: draft.clusterIds,
        replacement: members.replacement,
        minor,
        chosen: opened.chosen,
        survivor: opened.survivor,
        passedOver: opened.passedOver ?? [],
        warnings: opened.warnings ?? [],
        summary: opened.summary,
        leases,
        close: () => opened.source.close(),
      };
    };
    return { ...(await prepareFor(options)), withMembers: (members) => prepareFor({ ...options, members }) };
  } catch (error) {
    await opened.source.close();
    throw error;
  }
}

/** Reports invalid options before anything is opened. */
function validateOptions({ purpose, members, source, dataDir, walDir }: RestoreOptions): void {
  const resolved = resolveMembers(members);
  if (!isPlan(purpose)) requireLocalMember(resolved);

  const file = 'file' in source ? source.file : undefined;
  for (const path of [file, dataDir, walDir]) {
    if (path !== undefined) refuseControlCharacters(path, 'the path');
  }
}

/** Chooses the etcd release for which the data directories are written. */
async function chooseEtcdRelease(
  options: RestoreOptions,
  { source, summary }: OpenedSource,
  installedVersion: ReturnType<typeof readInstalledEtcdVersion>,
): Promise<ChosenMinor> {
  const manifest = source.backup?.manifest;
  requireKnownSchema(summary?.head ?? manifest ?? {}, 'a data directory');
  const installed = await installedVersion;
  return chooseMinor({ requested: options.etcdVersion, backup: manifest?.etcdVersion, head: summary?.head, installed });
}
