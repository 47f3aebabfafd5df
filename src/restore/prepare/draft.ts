/** Works out what a restore would build: the identity of the new cluster, and its directories on this host. */
import { dirname, resolve } from 'node:path';
import { relatedClusterIds } from '../../catalog/generations/cluster-ids.ts';
import { scratchDirectory } from '../../config/scratch-directory.ts';
import type { JobContext } from '../../context.ts';
import { findDataOwner, type Owner } from '../../data-dir/files.ts';
import { type NeededPath, neededPathsOf } from '../../data-dir/other-files.ts';
import { usageError } from '../../errors.ts';
import type { StoredMember } from '../../mvcc/members.ts';
import type { DetectedPlatform } from '../../platform/platform.ts';
import { isDeniedToUser } from '../../platform/start/tools.ts';
import { readUnitFacts } from '../../platform/start/facts.ts';
import { isRoot } from '../../util/links.ts';
import { isWithin } from '../../util/mounts.ts';
import { DEFAULT_REVISION_BUMP } from '../build/database/revision-bump.ts';
import { deriveToken, extendGivenToken, newCluster, type TokenParts } from '../build/identity.ts';
import type { BuildRequest, BuildTarget, Content } from '../build/types.ts';
import type { ChosenMinor } from '../build/release.ts';
import { locateMembers, type Locations, type OldCluster } from '../locate.ts';
import type { ChosenMembers } from './choose-members.ts';
import type { LeaseAdvice } from './lease-advice.ts';
import type { OpenedSource } from './open-source.ts';
import type { PreparedRestore, RestoreInputs, RestoreOptions } from './types.ts';

export interface RestoreChoices {
  readonly options: RestoreOptions;
  readonly opened: OpenedSource;
  readonly members: ChosenMembers;
  readonly minor: ChosenMinor;
  readonly owner: Owner | undefined;
  readonly leases: LeaseAdvice;
}

/** A restore that has not been checked yet. */
export interface RestoreDraft extends RestoreChoices, Pick<PreparedRestore, 'request' | 'clusterIds'> {
  readonly locations: Locations;
  readonly unitNotes: readonly string[];
  /** Empty if the first pages of the backup could not be read. */
  readonly oldMembers: readonly StoredMember[];
}

export async function draftRestore(choices: RestoreChoices, inputs: RestoreInputs, context: JobContext): Promise<RestoreDraft> {
  const { options, opened, members, minor, owner } = choices;
  const { attempt } = options;
  const { source } = opened;
  const { cluster, content } = identityOf(choices);

  const old = oldClusterOf(choices, inputs);
  const locations = await locateMembers(options, old, cluster, context.signal);
  const localMembers = options.purpose.kind === 'pod-plan' ? [] : members.names;
  const targets = locations.targetsOf(localMembers);
  const unit = options.purpose.kind === 'restore' ? await readUnitNeeds(locations.platform, targets, context.signal) : undefined;

  const request: BuildRequest = {
    source,
    cluster,
    targets,
    content,
    minor: minor.minor,
    builder: options.builder,
    etcdutl: options.etcdutl,
    replace: options.replace,
    needed: [...neededPathsOf(context.config), ...sourcePathsOf(options)],
    owner,
    etcdUser: unit === undefined ? await findUserOfData(locations.platform) : unit.user,
    acceptSuspect: options.acceptSuspect,
    attempt,
    scratchDirectory: scratchDirectory(context.config),
  };
  return { ...choices, request, locations, unitNotes: unit?.notes ?? [], clusterIds: old.clusterIds, oldMembers: old.members };
}

/** Derives the IDs from the data and the members, so that every host computes the same ones. */
export function identityOf(choices: RestoreChoices): Pick<BuildRequest, 'cluster' | 'content'> {
  const { options, opened, members, leases } = choices;
  const { identity } = opened.source;
  const { initialCluster } = members;
  const bump = bumpFor(options.content, opened);
  const content: Content = { ...options.content, bump, revision: opened.revision, leaderKeys: leases.leaderKeys };
  const token = tokenFor(options, { identity, initialCluster, attempt: options.attempt, content });
  return { cluster: newCluster(initialCluster, token), content };
}

function tokenFor({ token, purpose }: RestoreOptions, parts: TokenParts): string {
  if (token === undefined) return deriveToken(parts);
  // A recovery builds the database only once, so its members cannot differ.
  return purpose.kind === 'recovery' ? token : extendGivenToken(token, parts);
}

function oldClusterOf({ options, opened }: RestoreChoices, { catalog, access, instances }: RestoreInputs): OldCluster {
  const { source, summary } = opened;
  const clusterIds = [opened.clusterId, source.backup?.manifest.clusterId, ...relatedClusterIds(catalog)];
  return {
    clusterIds: clusterIds.filter((id) => id !== undefined),
    instances,
    members: summary?.members ?? [],
    endpoints: access?.endpoints ?? [],
    kubernetes: source.kubernetes,
    sourceDir: 'member' in options.source ? options.source.member.path : undefined,
  };
}

/** Forces a revision bump for salvaged data. Clients may have cached what a salvage has lost, and only a bump makes them read again. */
function bumpFor({ bump }: RestoreOptions['content'], { survivor }: OpenedSource): Content['bump'] {
  if (survivor?.reconstruction?.loss === undefined || typeof bump === 'object') return bump;
  if (bump === 'none') throw usageError('--no-bump does not work with salvaged data', 'clients must not keep what they have cached');
  return { by: DEFAULT_REVISION_BUMP };
}

function sourcePathsOf({ source, directory }: RestoreOptions): NeededPath[] {
  const needed = (path: string): NeededPath => ({ path: resolve(directory, path), what: 'the source', isSource: true });
  if ('file' in source) return [needed(source.file)];
  if ('member' in source) return [needed(source.member.path)];
  return [];
}

// Reads what this host's etcd, and the systemd unit that will start it, need from the restored directories.

interface UnitNeeds {
  /** Undefined if the unit runs as root. */
  readonly user: Owner | undefined;
  /** Why the unit could not use a directory, even as its owner. */
  readonly notes: readonly string[];
}

/** Without a unit, the data that etcd has now shows its user. Returns undefined for root. */
async function findUserOfData({ dataDir }: DetectedPlatform): Promise<Owner | undefined> {
  const owner = dataDir === undefined ? undefined : await findDataOwner(dataDir);
  return owner?.uid === 0 ? undefined : owner;
}

async function readUnitNeeds(
  { platform, unit = 'etcd' }: DetectedPlatform,
  targets: readonly BuildTarget[],
  signal: AbortSignal,
): Promise<UnitNeeds | undefined> {
  if (platform !== 'systemd' || !isRoot()) return undefined;
  const facts = await readUnitFacts(`${unit}.service`, signal);
  if (facts === undefined) return undefined;
  const { name, account, writablePaths = ['/'] } = facts;
  const notes: string[] = [];
  for (const path of targets.flatMap(({ dataDir, walDir }) => (walDir === undefined ? [dataDir] : [dataDir, walDir]))) {
    if (await isDeniedToUser(account, '-x', dirname(path), signal))
      notes.push(`${name} cannot start on ${path}, because its user may not enter ${dirname(path)}: choose another directory`);
    if (!writablePaths.some((writable) => isWithin(path, writable)))
      notes.push(`${name} has ProtectSystem=strict: before it starts on ${path}, add that directory to its ReadWritePaths=`);
  }
  return { user: account, notes };
}
