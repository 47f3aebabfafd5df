/** Renders the systemd files that let the hardened units work with a configuration. */
import { usageError } from '../errors.ts';
import { MISSING_FILE } from '../platform/encryption-config.ts';
import { isInHome, isTemporary } from '../platform/sandbox.ts';
import { orUndefined } from '../util/values.ts';

export const CERTIFICATES_UNIT = 'etcd-warden-certificates';
const HEADER = '# Written by `etcd-warden init`.';

/** A path outside the state directory that the service uses. */
export interface UsedPath {
  readonly path: string;
  readonly writable: boolean;
  /** The topmost parent directory that the service user cannot enter. */
  readonly closedParent: string | undefined;
  /** The service starts without this writable path, and without its mount. */
  readonly isOptional?: boolean;
}

export interface ServiceNeeds {
  /** Undefined for the drop-in of an added cluster. */
  readonly config: string | undefined;
  /** The source files, by credential name. */
  readonly credentials: ReadonlyMap<string, string>;
  /** The names of the credentials without which the service must still start. */
  readonly optionalCredentials?: readonly string[];
  readonly systemd?: number | undefined;
  /** Environment variables whose values are already in the syntax of a unit. */
  readonly variables?: readonly string[];
  readonly environmentFile: string | undefined;
  readonly paths: readonly UsedPath[];
  /** The service must read files that only root can read. */
  readonly readsAllFiles: boolean;
  readonly lacksUserNamespaces?: boolean;
  /** A unit that runs before each start. The service also starts if it fails. */
  readonly startsAfter?: string | undefined;
  /** Since systemd 257, the empty /root of `ProtectHome=tmpfs` has mode 0700, which hides the paths that are bound into it. */
  readonly opensRootHome?: boolean;
}

export function dropInOf(needs: ServiceNeeds, wants?: string): string {
  const { config, credentials, systemd, environmentFile, paths, readsAllFiles, lacksUserNamespaces = false } = needs;
  const failsWithoutCredential = systemd === 247 || systemd === 248;
  const unit = [
    ...(wants === undefined ? [] : [`Wants=${wants}`]),
    ...(needs.startsAfter === undefined ? [] : [`Wants=${needs.startsAfter}`, `After=${needs.startsAfter}`]),
    ...paths.filter(({ writable, isOptional }) => writable && isOptional !== true).map(({ path }) => `RequiresMountsFor=${word(path)}`),
  ];
  return fileOf([
    ...(unit.length === 0 ? [] : ['[Unit]', ...unit, '']),
    '[Service]',
    ...(config === undefined ? [] : [`Environment=${word(`ETCD_WARDEN_CONFIG=${config}`)}`]),
    ...(needs.variables ?? []).map((assignment) => `Environment=${assignment}`),
    ...(environmentFile === undefined ? [] : [`EnvironmentFile=${escaped(environmentFile)}`]),
    ...(failsWithoutCredential ? ['# This systemd fails on the optional credentials of the unit, so drop them.', 'LoadCredential='] : []),
    ...[...credentials].map(([name, path]) => `LoadCredential=${name}:${escaped(path)}`),
    ...(needs.optionalCredentials ?? []).map((name) => `SetCredential=${name}:${MISSING_FILE}`),
    ...new Set(paths.flatMap(accessTo)),
    ...(needs.opensRootHome === true ? ['TemporaryFileSystem=/root:ro'] : []),
    ...(lacksUserNamespaces && !readsAllFiles ? ['# This host has user.max_user_namespaces=0.', 'PrivateUsers=no'] : []),
    ...(readsAllFiles
      ? [
          '# The service can read every file.',
          'PrivateUsers=no',
          'AmbientCapabilities=CAP_DAC_READ_SEARCH',
          'CapabilityBoundingSet=CAP_DAC_READ_SEARCH',
        ]
      : []),
  ]);
}

/** A directory that is closed to the service is replaced with an empty one, which shows only the path. */
function accessTo({ path, writable, closedParent, isOptional }: UsedPath): string[] {
  const value = word(isOptional === true ? `-${path}` : path);
  const bind = writable ? `BindPaths=${value}` : readOnlyBindOf(path);
  if (isTemporary(path)) return [bind];
  if (isInHome(path)) return ['ProtectHome=tmpfs', bind];
  if (closedParent !== undefined) return [`TemporaryFileSystem=${word(closedParent)}:ro`, bind];
  return writable ? [`ReadWritePaths=${value}`] : [];
}

/** With a leading hyphen, a missing file does not keep the service from starting. */
function readOnlyBindOf(path: string): string {
  return `BindReadOnlyPaths=${word(`-${path}`)}`;
}

/** Whether the service finds this path only through a bind mount. */
export function isHiddenBySandbox({ path, closedParent }: UsedPath): boolean {
  return isTemporary(path) || isInHome(path) || closedParent !== undefined;
}

/** systemd copies credentials only when the service starts, so the daemon would keep a certificate until it expires. */
export function certificateUnitsOf(files: readonly string[]): { readonly path: string; readonly service: string } {
  return {
    path: fileOf([
      '[Unit]',
      'Description=etcd-warden, watches for renewed certificates',
      '',
      '[Path]',
      ...[...new Set(files)].map((file) => `PathChanged=${escaped(file)}`),
    ]),
    service: fileOf([
      '[Unit]',
      'Description=etcd-warden, restart with renewed certificates',
      '',
      '[Service]',
      'Type=oneshot',
      '# A certificate and its key are not replaced at the same instant.',
      'ExecStart=/bin/sleep 5',
      'ExecStart=systemctl --no-block try-restart etcd-warden.service',
    ]),
  };
}

export function environmentFileOf(environment: Readonly<Record<string, string>>): string {
  return fileOf(Object.entries(environment).map(([name, value]) => `${name}="${value.replaceAll(/["\\$`]/g, '\\$&')}"`));
}

export function fileOf(lines: readonly string[]): string {
  return [HEADER, ...lines, ''].join('\n');
}

/** The directives differ in how they unquote and split, so paths with such characters are refused. */
export function escaped(path: string): string {
  if (/[\p{Cc}"'\\:]|\s$/u.test(path))
    throw usageError(`a systemd unit cannot name ${JSON.stringify(path)}`, 'choose a path without quotes, backslashes and colons');
  return path.replaceAll('%', '%%');
}

export function word(path: string): string {
  return /\s/.test(path) ? `"${escaped(path)}"` : escaped(path);
}

// Renders the units through which the services measure etcd's disks. systemd skips a bind mount whose source is missing,
// but does not start a service if the source has an I/O error. So the services bind symbolic links, and a unit that runs
// before each of their starts links only the working disks. The services also start if that unit times out.

export const DISKS_UNIT = 'etcd-warden-disks.service';
const LINKS = '/run/etcd-warden-disks';
const DISK_TIMEOUT_SECONDS = 10;

/**
 * Its arguments are a directory and its link. A missing directory gets a link, because its disk may be mounted later.
 * grep has its own timeout: no signal ends a `stat` on a hung disk, so the pipe stays open. `stat` runs in the background,
 * because the `timeout` of uutils, as in Ubuntu 26.04, waits for the process that it has killed.
 */
const LINK_SCRIPT = [
  `if { LC_ALL=C timeout -s KILL ${DISK_TIMEOUT_SECONDS} stat -Lc %%F "$1" 2>&1 & } | timeout ${DISK_TIMEOUT_SECONDS} grep -Eq "^directory|No such file";`,
  'then ln -sfT "$1" "$2";',
  'else echo "the disk of $1 has failed or hangs, so etcd-warden starts without measuring it"; fi',
];

/** A path that a unit cannot name is left out. The service then reports that it cannot see the disk. */
export function diskUnitsOf(directories: readonly string[]): { readonly service: string; readonly dropIn: string } {
  const sources = directories.flatMap((path) => orUndefined(() => word(path)) ?? []);
  const links = sources.map((_, index) => `${LINKS}/${index + 1}`);
  const commands = sources.map((source, index) => ["/bin/sh -c '", ...LINK_SCRIPT, `' sh ${source} ${links[index]}`].join(' \\\n  '));
  return {
    service: fileOf([
      '[Unit]',
      "Description=etcd-warden, links etcd's working disks",
      'StartLimitIntervalSec=0',
      '',
      '[Service]',
      'Type=oneshot',
      `TimeoutStartSec=${(sources.length + 1) * DISK_TIMEOUT_SECONDS}`,
      'TimeoutStopSec=1',
      'SyslogLevel=warning',
      `ExecStart=/bin/mkdir -p ${LINKS}`,
      // After a timeout, a link from the last start would make systemd bind the hung disk.
      ['ExecStart=/bin/rm -f', ...links].join(' '),
      ...commands.map((command) => `ExecStart=-${command.replaceAll('$', () => '$$')}`),
    ]),
    dropIn: fileOf([
      "# The service measures etcd's disks through these directories. It can neither list nor enter them.",
      ...(sources.length === 0 ? [] : ['[Unit]', `Wants=${DISKS_UNIT}`, `After=${DISKS_UNIT}`, '']),
      '[Service]',
      ...links.map((link, index) => `BindReadOnlyPaths=-${link}:/run/etcd-warden-disk-${index + 1}:norbind`),
    ]),
  };
}
