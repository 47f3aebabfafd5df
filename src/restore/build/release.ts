/** Chooses the etcd release that a data directory is built for, and checks that it can start from the backup. Pure. */
import { refused, usageError } from '../../errors.ts';
import { type Head, releaseOf } from '../../mvcc/head.ts';
import { ETCD_MINORS, type EtcdMinor } from './types.ts';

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
