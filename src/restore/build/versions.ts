/** Finds the etcd binaries on this host, and chooses the etcd release that a data directory is built for. */
import { refused, usageError } from '../../errors.ts';
import { type Head, releaseOf } from '../../mvcc/head.ts';
import { architectureEnvironment } from '../../platform/start/tools.ts';
import { runBinary } from '../../util/run-binary.ts';
import { ETCD_MINORS, type EtcdMinor } from './types.ts';

export interface EtcdBinary {
  readonly path: string;
  /** The version as the binary prints it, such as `3.6.16`. */
  readonly version: string;
  readonly minor: EtcdMinor;
}

const VERSION_TIMEOUT_MS = 10_000;
const ETCD_VERSION = /^etcd Version: (\d+\.\d+\.\d+\S*)/m;
const TOOL_VERSION = /^etcd(?:utl|ctl) version: (\d+\.\d+\.\d+)/m;

/**
 * Passes on nothing else from our environment: the etcd binaries treat ETCD_*, ETCDUTL_* and ETCDCTL_* environment
 * variables as flags, and need no credentials. Without ETCDCTL_API, some builds of etcdctl 3.4 use the v2 API.
 */
export function minimalEnvironment(): NodeJS.ProcessEnv {
  return { PATH: process.env['PATH'], LANG: 'C', ETCDCTL_API: '3', ...architectureEnvironment() };
}

/** @returns the version of the etcd on the PATH; undefined when there is none */
export async function readInstalledEtcdVersion(signal: AbortSignal): Promise<string | undefined> {
  const output = await runVersionCommand('etcd', '--version', signal);
  return typeof output === 'string' ? ETCD_VERSION.exec(output)?.[1] : undefined;
}

/**
 * Finds the etcd binary that a drill starts.
 * @param configured a path or name; undefined means `etcd` on the PATH
 * @param label names a temporary copy in the reason
 * @returns the binary, or the reason why none is usable
 */
export async function findEtcd(configured: string | undefined, signal: AbortSignal, label?: string): Promise<EtcdBinary | string> {
  const path = configured ?? 'etcd';
  const output = await runVersionCommand(path, '--version', signal);
  const version = typeof output === 'string' ? ETCD_VERSION.exec(output)?.[1] : undefined;
  if (version === undefined)
    return configured === undefined ? 'there is no etcd on the PATH' : `${label ?? configured} is not a working etcd`;
  const minor = supportedMinorOf(version);
  return minor === undefined
    ? `${label ?? path} is etcd ${version}, and only ${ETCD_MINORS.join(', ')} are supported`
    : { path, version, minor };
}

export function restoreTool(minor: EtcdMinor): 'etcdctl' | 'etcdutl' {
  return minor === '3.4' ? 'etcdctl' : 'etcdutl';
}

/**
 * @param path the path or name of etcdutl or etcdctl
 * @returns the binary, or the reason why it cannot be used
 */
export async function findRestoreTool(path: string, minor: EtcdMinor, signal: AbortSignal): Promise<EtcdBinary | string> {
  const output = await runVersionCommand(path, 'version', signal);
  if (typeof output !== 'string') {
    if (output.code === 'ENOENT') return path.includes('/') ? `${path} does not exist` : `there is no ${path} on the PATH`;
    return `${path} cannot be run: ${output.message.split('\n')[0]}`;
  }
  const version = TOOL_VERSION.exec(output)?.[1];
  if (version === undefined) return `${path} does not print its version in the format of etcdutl`;
  if (supportedMinorOf(version) !== minor) return `${path} is from etcd ${version}, but the data directory is for etcd ${minor}`;
  return { path, version, minor };
}

function supportedMinorOf(version: string): EtcdMinor | undefined {
  return ETCD_MINORS.find((minor) => version.startsWith(`${minor}.`));
}

async function runVersionCommand(path: string, argument: string, signal: AbortSignal): Promise<string | (Error & { code?: unknown })> {
  const limits = { timeoutMs: VERSION_TIMEOUT_MS, killSignal: 'SIGKILL', maxBuffer: 64 * 1024 } as const;
  const { stdout, error } = await runBinary(path, [argument], { ...limits, env: minimalEnvironment(), signal });
  return error ?? stdout;
}

// Chooses the etcd release that a data directory is built for, and checks that it can start from the backup. Pure.

export interface VersionFacts {
  readonly requested: string | undefined;
  /** The release of the member that sent the backup; undefined for a file. */
  readonly backup: string | undefined;
  readonly head: Pick<Head, 'etcdSchema' | 'storageVersion' | 'clusterVersion'> | undefined;
  readonly installed: string | undefined;
}

export interface ChosenMinor {
  readonly minor: EtcdMinor;
  readonly reason: string;
  readonly notes: readonly string[];
}

/** Every later release can start from data of this release or newer. Each pair was tested with etcd's own tools and servers. */
const OLDEST_SUPPORTED = ETCD_MINORS[0];

/**
 * Uses the requested release, or else the release of the backup, which needs no migration. A file shows only the
 * release of its schema, so for a file the etcd on this host is preferred if it can start from the data.
 * @throws WardenError `usage` for an unknown release, `refused` for a release that cannot start from the data
 */
export function chooseMinor({ requested, backup, head, installed }: VersionFacts): ChosenMinor {
  const from = minorOf(backup ?? (head === undefined ? '' : releaseOf(head)));
  const previous = previousReleaseOf(from, head);
  const installedMinor = installed === undefined ? undefined : minorOf(installed);
  const unknown = 'the etcd release that wrote the data is unknown';
  if (requested !== undefined) {
    const wanted = minorOf(requested);
    if (wanted === undefined || !isKnown(wanted))
      throw usageError(`--etcd-version ${JSON.stringify(requested)} is not supported`, `give one of ${ETCD_MINORS.join(', ')}`);
    if (from !== undefined) requireCompatible(previous ?? from, wanted);
    return { minor: wanted, reason: 'as requested', notes: from === undefined ? [unknown] : [] };
  }
  if (from === undefined) throw usageError(unknown, 'specify the release to restore for, such as --etcd-version 3.6');
  const written = `the data was written by etcd ${backup ?? from}`;
  if (previous !== undefined && previous === installedMinor)
    return { minor: previous, reason: `etcd ${installed} is installed on this host, and the data still has its format`, notes: [] };
  if (backup === undefined && installedMinor !== undefined && isKnown(installedMinor) && startsOn(installedMinor, from)) {
    const notes = installedMinor === from ? [] : [`${written}: etcd ${installedMinor} will migrate it when it starts`];
    return { minor: installedMinor, reason: `etcd ${installed} is installed on this host, and ${written}`, notes };
  }
  if (!isKnown(from) && numberOf(from) > numberOf(OLDEST_SUPPORTED))
    throw refused(
      `${written}, and only ${ETCD_MINORS.join(', ')} are supported`,
      'a newer version of etcd-warden may support that release; until then, use `etcd-warden export` and `etcdutl snapshot restore` of that release',
    );
  const minor = isKnown(from) ? from : OLDEST_SUPPORTED;
  requireCompatible(from, minor);
  const advice =
    installedMinor !== undefined && isKnown(installedMinor) && startsOn(installedMinor, from)
      ? `: to start that etcd on them, add --etcd-version ${installedMinor}`
      : '';
  const notes =
    installedMinor === undefined || installedMinor === minor
      ? []
      : [`etcd ${installed} is installed on this host, but the data directories are for etcd ${minor}${advice}`];
  return { minor, reason: written, notes };
}

/**
 * During an upgrade or a downgrade, a newer member keeps its data in the format of the cluster's oldest release.
 * @returns that release, if it is older than the sender's
 */
function previousReleaseOf(sender: string | undefined, head: VersionFacts['head']): EtcdMinor | undefined {
  // A new cluster has not recorded its version yet, so its data only looks old.
  if (sender === undefined || head?.clusterVersion === undefined) return undefined;
  const stored = minorOf(releaseOf(head));
  if (stored === undefined || !isKnown(stored)) return undefined;
  return numberOf(sender) - numberOf(stored) === 1 ? stored : undefined;
}

function requireCompatible(from: string, to: string): void {
  if (startsOn(to, from)) return;
  if (numberOf(to) < numberOf(from))
    throw refused(
      `the data was written by etcd ${from}, and etcd ${to} is older: etcd does not support restoring to an older release`,
      `restore it for etcd ${from} (--etcd-version ${from}); from 3.6 on, \`etcdctl downgrade\` can then downgrade the running cluster by one minor version`,
    );
  throw refused(
    `the data was written by etcd ${from}, and etcd ${to} may not start from data older than ${OLDEST_SUPPORTED}`,
    `restore it with the tools of etcd ${from}, start etcd ${from}, and upgrade to ${OLDEST_SUPPORTED} one minor version at a time`,
  );
}

function startsOn(to: string, from: string): boolean {
  const step = numberOf(to) - numberOf(from);
  return step === 0 || step === 1 || (step > 0 && numberOf(from) >= numberOf(OLDEST_SUPPORTED));
}

function isKnown(minor: string): minor is EtcdMinor {
  return (ETCD_MINORS as readonly string[]).includes(minor);
}

function numberOf(minor: string): number {
  return Number(minor.slice(2));
}

/** Returns `3.6` for `3.6`, `v3.6.4`, `3.6+` and `3.6.0-rc.1`, and undefined for other text. */
function minorOf(version: string): string | undefined {
  const match = /^v?3\.(\d{1,3})(?:[.+-].*)?$/.exec(version.trim());
  return match === null ? undefined : `3.${Number(match[1])}`;
}
