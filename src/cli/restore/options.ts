/** Parses the flags of `restore`. The flags of `etcdutl snapshot restore` are also accepted. */
import { resolve } from 'node:path';
import type { ClusterConfig } from '../../config/types.ts';
import { usageError } from '../../errors.ts';
import { isFileReference } from '../../inspect/open.ts';
import { PLATFORMS } from '../../platform/platform-table.ts';
import type { Content } from '../../restore/build/types.ts';
import type { SearchOptions } from '../../restore/candidates/choose.ts';
import { parseSurvivorArg } from '../../restore/candidates/collect.ts';
import type { DataDirOptions, LogApplier } from '../../restore/from-member/data-dir-source.ts';
import type { LossPolicy } from '../../restore/from-member/loss-policy.ts';
import { ANY_ETCD } from '../../restore/from-member/survivor.ts';
import type { RestoreOptions } from '../../restore/prepare/prepare.ts';
import { choiceOption, firstGiven, flagOf, type Flags, numberOption, revisionOption } from '../command.ts';
import { repeatFlags } from '../rerun.ts';
import { RESTORE_FLAGS, type RestoreInvocation } from './flags.ts';

type RestoreArgs = Pick<RestoreInvocation, 'arguments' | 'options'>;

/** Only `recover` has `--survivor`. */
type SearchFlags = RestoreInvocation['options'] & { readonly survivor?: readonly string[] | undefined };

/** This covers one week at 1500 writes per second, which is more than any cluster writes between the backup and the restore. */
const TYPICAL_BUMP = 1_000_000_000n;

/**
 * @param cluster provides the settings for flags that are not given
 * @throws WardenError `usage`
 */
export function parseRestoreOptions(given: RestoreArgs, cluster: ClusterConfig | undefined, stateDir: string): RestoreOptions {
  const { options } = given;
  const settings = cluster?.restore;
  const etcdutl = options.etcdutl ?? settings?.etcdutl;
  const writesNothing = options.plan === true || options.preview === true;
  return {
    purpose: { kind: writesNothing ? 'host-plan' : 'restore' },
    source: parseSource(given, cluster, stateDir),
    store: options.store,
    members: {
      initialCluster: options.initialCluster?.join(',') || settings?.initialCluster,
      ...(options.initialCluster?.join(',') === '' && { isFlagEmpty: true }),
      members: [...(options.member ?? []), ...(options.name ?? [])],
      advertised: options.initialAdvertisePeerUrls,
    },
    token: tokenOf(given),
    attempt: numberOption(given, 'attempt', 1) ?? 1,
    dataDir: pathOf(given, 'dataDir') ?? settings?.dataDir,
    walDir: pathOf(given, 'walDir') ?? settings?.walDir,
    directory: process.cwd(),
    content: {
      only: prefixesOf(given, 'only'),
      without: prefixesOf(given, 'without'),
      defragmented: options.defragmented === true,
      bump: bumpOf(given),
      leaderKeys: options.keepLeaderKeys === true ? 'keep' : undefined,
    },
    keepsHistory: cluster?.maintenance.compaction === 'off',
    etcdVersion: options.etcdVersion ?? settings?.etcdVersion,
    builder: choiceOption(given, 'builder', ['auto', 'native', 'etcdutl']) ?? settings?.builder ?? 'auto',
    etcdutl: resolveBinary(etcdutl),
    platform: choiceOption(given, 'platform', ['auto', ...PLATFORMS, 'statefulset'] as const) ?? settings?.platform ?? 'auto',
    replace: options.replace === true,
    owner: options.owner,
    acceptSuspect: options.acceptSuspect === true,
    skipHashCheck: options.skipHashCheck === true,
    acceptsNoAuth: options.acceptNoAuth,
  };
}

function parseSource(given: RestoreArgs, cluster: ClusterConfig | undefined, stateDir: string): RestoreOptions['source'] {
  const file = snapshotFileOf(given);
  const revision = revisionOption(given, 'revision');
  const member = memberDirectory(given, cluster, stateDir);
  if (member !== undefined) return { member, revision };
  if (file !== undefined) return { file, revision };
  return { reference: given.arguments[0], latest: given.options.latest === true, at: given.options.at, revision };
}

/** @throws WardenError `usage` */
export function searchOptionsOf({ loaded, options }: Pick<RestoreInvocation, 'loaded'> & { readonly options: SearchFlags }): SearchOptions {
  return { isAssumed: !loaded.hasConnection, elsewhere: (options.survivor ?? []).map(parseSurvivorArg) };
}

/** A name without a slash is looked up on the PATH. */
function resolveBinary(name: string | undefined): string | undefined {
  return name?.includes('/') === true ? resolve(name) : name;
}

function memberDirectory(given: RestoreArgs, cluster: ClusterConfig | undefined, stateDir: string): DataDirOptions | undefined {
  const path = pathOf(given, 'fromDataDir');
  const walDir = pathOf(given, 'fromWalDir');
  const { options } = given;
  const { etcd, onto } = options;
  if (path === undefined) {
    const misplaced = firstGiven(options, ['fromWalDir', 'etcd', 'onto', 'salvage']);
    if (misplaced === undefined) return undefined;
    throw usageError(
      `${misplaced} also needs --from-data-dir`,
      '--from-data-dir specifies the data directory of a member that is no longer running. Without a source, `recover` and `recover --plan` find the newest one',
    );
  }
  const other = given.arguments[0] ?? firstGiven(options, ['latest', 'at', 'store']);
  if (other !== undefined) throw usageError('two sources were specified for the restore', `specify either --from-data-dir or ${other}`);
  return {
    path: resolve(path),
    walDir: walDir === undefined ? undefined : resolve(walDir),
    ...etcdFor(etcd, cluster, stateDir),
    ...(onto === undefined ? {} : { onto }),
    ...salvageOf(given),
    ...lossPolicyOf('restore', RESTORE_FLAGS, given),
    planned: options.plan === true,
  };
}

/**
 * Returns the etcd binary that applies a member's WAL, and its scratch directory.
 * @param named the binary that the user specified
 */
export function etcdFor(named: string | undefined, cluster: ClusterConfig | undefined, stateDir: string): LogApplier {
  return {
    etcd: named === ANY_ETCD ? undefined : resolveBinary(named ?? cluster?.drill.etcd),
    etcdRequired: named !== undefined,
    directory: cluster?.drill.folder ?? stateDir,
  };
}

/** @throws WardenError `usage` */
export function salvageOf({
  options,
}: {
  readonly options: Pick<RestoreArgs['options'], 'salvage' | 'onto'>;
}): Pick<DataDirOptions, 'salvage'> {
  if (options.salvage !== true) return {};
  if (options.onto !== undefined)
    throw usageError(
      '--salvage does not work with --onto',
      '--onto uses nothing of the damaged database. Without it, the backups are still tried first',
    );
  return { salvage: {} };
}

/** Returns the snapshot file to restore, or undefined if a backup is restored. */
export function snapshotFileOf({ arguments: [reference], options }: RestoreArgs): string | undefined {
  if (reference === undefined || !isFileReference(reference)) return undefined;
  const other = firstGiven(options, ['latest', 'at', 'store']);
  if (other === undefined) return reference;
  throw usageError(`${other} does not work with a file`, `${reference} is the name of a file, not of a backup`);
}

/** An empty prefix would match every key. */
function prefixesOf(given: RestoreArgs, name: 'only' | 'without'): Buffer[] {
  const prefixes = given.options[name] ?? [];
  if (prefixes.includes('')) throw usageError(`--${name} needs a prefix that is not empty`);
  return prefixes.map((prefix) => Buffer.from(prefix));
}

function bumpOf(given: RestoreArgs): Content['bump'] {
  const by = revisionOption(given, 'bumpRevision');
  const mark = given.options.markCompacted === true;
  if (given.options.bump === false) {
    if (by === undefined && !mark) return 'none';
    throw usageError(`--no-bump does not work with --${by === undefined ? 'mark-compacted' : 'bump-revision'}`);
  }
  if (by !== undefined) return { by };
  // Bumped revisions are always marked as compacted, because watchers would otherwise wait forever.
  if (mark) throw usageError('--mark-compacted also needs --bump-revision', `--bump-revision ${TYPICAL_BUMP} is a typical value`);
  return 'auto';
}

function tokenOf(given: RestoreArgs): string | undefined {
  const token = given.options.initialClusterToken;
  if (token === undefined) return undefined;
  if (token === '' || /[\s\0]/u.test(token))
    throw usageError('--initial-cluster-token must not be empty or contain spaces', 'without this flag, every host derives the same token');
  if (given.options.attempt !== undefined)
    throw usageError('--attempt does not work with --initial-cluster-token', 'use a new token for each attempt');
  return token;
}

/** An empty path, for example from an unset environment variable, would resolve to the current directory. */
function pathOf(given: RestoreArgs, name: 'dataDir' | 'walDir' | 'fromDataDir' | 'fromWalDir'): string | undefined {
  const path = given.options[name];
  if (path !== '') return path;
  throw usageError(`--${flagOf(name)} needs a path that is not empty`, 'check whether the environment variable is set');
}

// Repeats the current command in a hint.

interface Given {
  readonly arguments: readonly string[];
  readonly options: object & { readonly acceptMissingWrites?: boolean | undefined };
}

/** @param flags the command's own flags. Every suggested command gets those of the configuration when it is printed. */
export function lossPolicyOf(name: string, flags: Flags, given: Given): LossPolicy {
  return {
    acceptsMissingWrites: given.options.acceptMissingWrites === true,
    invokedAs: [name, ...given.arguments.filter(Boolean), ...repeatFlags(flags, given.options)],
  };
}
