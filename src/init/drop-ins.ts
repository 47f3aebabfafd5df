/** Plans the drop-ins and units that let the services work with a cluster. */
import { isAbsolute, join } from 'node:path';
import type { ClusterConfig } from '../config/types.ts';
import {
  findApiServerFile,
  KEYS_CREDENTIAL_PREFIX,
  keysCredentialOf,
  MISSING_FILE,
  readPresentKeys,
} from '../platform/encryption-config.ts';
import { isHiddenFromService } from '../platform/sandbox.ts';
import { orUndefined } from '../util/values.ts';
import { isWithin, readMounts } from '../util/mounts.ts';
import { readUsedPath, resolveLinks } from './directories.ts';
import type { Draft } from './draft.ts';
import type { NewFile } from './files.ts';
import { DAEMON_UNIT, SERVICE_UNITS, UNIT_DIRECTORY } from './installed-service.ts';
import { readServiceUser } from './handover.ts';
import { canUserEnter, chooseOpening, MOUNTS_UNIT, mountsUnitOf, readMountTimeout, type StoreOpening } from './store-mounts.ts';
import { credentialsDirectoryOf } from './unit-environment.ts';
import { CERTIFICATES_UNIT, certificateUnitsOf, dropInOf, escaped, fileOf, type ServiceNeeds, type UsedPath, word } from './units.ts';

export interface DropInRequest {
  readonly dropIns: readonly string[];
  /** Its paths are all required. The plan makes those of `optionalStores` optional. */
  readonly needs: ServiceNeeds;
  /** The unit that the daemon starts with itself. */
  readonly daemonWants: string | undefined;
  /** The directories of the stores, without symbolic links. Empty for a sole store, which the services need. */
  readonly optionalStores: readonly string[];
  /** It has no symbolic links. */
  readonly stateDir: string;
}

export async function planDropIns(request: DropInRequest, signal: AbortSignal): Promise<{ files: NewFile[]; warnings: string[] }> {
  const { needs } = request;
  const { openings, paths } = await planSandbox(request);
  const mountPoints = [...new Set([...openings.values()].flatMap((opening) => opening.mountPoints))];
  const planned: ServiceNeeds = {
    ...needs,
    paths,
    startsAfter: mountPoints.length === 0 ? undefined : MOUNTS_UNIT,
    opensRootHome: !needs.readsAllFiles && needs.paths.some(({ path }) => isWithin(path, '/root')),
  };

  const mountsUnits = mountPoints.length === 0 ? [] : [await planMountsUnit([...openings.values()], signal)];
  const dropIns = request.dropIns.map((path) => {
    const wants = path.includes(`/${DAEMON_UNIT}.d/`) ? request.daemonWants : undefined;
    return { path, content: dropInOf(planned, wants) };
  });
  const limits = new Set([...openings.values()].flatMap(({ warning }) => warning ?? []));
  return { files: [...mountsUnits, ...dropIns], warnings: [...limits] };
}

async function planMountsUnit(openings: readonly StoreOpening[], signal: AbortSignal): Promise<NewFile> {
  const bound = openings.filter(({ isBound }) => isBound).flatMap(({ mountPoints }) => mountPoints);
  const content = mountsUnitOf(openings, await readMountTimeout(bound, signal));
  return { path: join(UNIT_DIRECTORY, MOUNTS_UNIT), content, replaces: true };
}

/** A directory that the sandbox hides for one path hides every store below it, unless that store is bound too. */
async function planSandbox(request: DropInRequest): Promise<{ openings: Map<string, StoreOpening>; paths: UsedPath[] }> {
  const { paths: needed, readsAllFiles } = request.needs;
  // The service owns the directories that it writes to. Hiding one for a path inside it would hide its own files.
  const isOwn = (directory: string): boolean => needed.some(({ path, writable }) => writable && isWithin(directory, path));
  const exposingOwn = (used: UsedPath): UsedPath =>
    used.closedParent !== undefined && isOwn(used.closedParent) ? { ...used, closedParent: undefined } : used;
  const planBeside = async (hidden: readonly string[]): ReturnType<typeof planSandbox> => {
    const openings = await chooseOpenings(request, hidden);
    const paths = await Promise.all(needed.map((used) => withOpening(used, openings, readsAllFiles)));
    return { openings, paths: paths.map(exposingOwn) };
  };
  const alone = await planBeside([]);
  return planBeside(alone.paths.flatMap(({ closedParent }) => closedParent ?? []));
}

/**
 * Returns the opening for each writable directory without which the services must start.
 * @param hidden the directories that the sandbox replaces with empty ones
 */
async function chooseOpenings(
  { needs, optionalStores, stateDir }: DropInRequest,
  hidden: readonly string[],
): Promise<Map<string, StoreOpening>> {
  const [mounts, user] = await Promise.all([readMounts(), readServiceUser()]);
  const canEnter = async (directory: string): Promise<boolean> =>
    needs.readsAllFiles || (!hidden.includes(directory) && canUserEnter(directory, user));
  const openings = new Map<string, StoreOpening>();
  for (const { path, writable } of needs.paths) {
    if (writable && path !== stateDir) openings.set(path, await chooseOpening(path, mounts, canEnter));
  }
  // The directory of drills or of the change log must not tie the services to the mount of a store either.
  const ofStores = optionalStores.flatMap((path) => openings.get(path)?.mountPoints ?? []);
  const isOptional = (path: string): boolean => optionalStores.includes(path) || ofStores.some((point) => isWithin(path, point));
  return new Map([...openings].filter(([path]) => isOptional(path)));
}

async function withOpening(used: UsedPath, openings: ReadonlyMap<string, StoreOpening>, readsAllFiles: boolean): Promise<UsedPath> {
  const opening = used.writable ? openings.get(used.path) : undefined;
  if (opening === undefined) return used;
  const opened = await readUsedPath(opening.directory, true);
  return { ...opened, closedParent: readsAllFiles ? undefined : opened.closedParent, isOptional: true };
}

// Lets the services test the API server's encryption keys, without permission to read any other file.

const WATCH_UNIT = 'etcd-warden-keys.path';

/**
 * Names the file in the draft if the service could not find it.
 * @returns the encryption configuration, if the service needs it as a credential
 */
export async function addApiServerKeys(
  draft: Draft,
  { kubernetes, endpoints }: ClusterConfig,
  readsAllFiles: boolean,
  signal: AbortSignal,
): Promise<string | undefined> {
  if (!kubernetes.checkKeys) return undefined;
  const used = kubernetes.encryptionConfig === undefined ? await findApiServerFile(endpoints, signal) : undefined;
  const path = kubernetes.encryptionConfig ?? used?.path;
  if (path === undefined || !isAbsolute(path)) return undefined;
  // Any process can call itself an API server, and the same path can be another file outside its container.
  const keys = await readPresentKeys({ endpoints, kubernetes: { ...kubernetes, encryptionConfig: path } }, undefined, signal);
  if (used !== undefined && keys === undefined) return undefined;
  // The service sees the flag, but not the pod manifest or the working directory that maps it to a path of the host.
  if (used !== undefined && used.flag !== path) draft.set(draft.option('kubernetes.encryptionConfig'), path);

  const isHidden = [path, await resolveLinks(path)].some(isHiddenFromService);
  if (readsAllFiles && !isHidden) return undefined;
  // The check only advises, so a path that no unit can name does not stop `init`. Its probe reports the gap.
  const fitsInUnit = orUndefined(() => escaped(path)) !== undefined;
  return fitsInUnit ? path : undefined;
}

/**
 * systemd copies a credential only when a service starts, so a change of the file restarts the daemon.
 * @returns the contents, by path in the directory of units
 */
export function keysUnitsOf(path: string): Record<string, string> {
  const name = keysCredentialOf(path);
  const credential = [
    '[Service]',
    "# Each backup tests the API server's encryption keys. If the file is gone, the service still starts, and warns.",
    `LoadCredential=${name}:${escaped(path)}`,
    `SetCredential=${name}:${MISSING_FILE}`,
  ];
  const units: Record<string, string> = {
    [`${CERTIFICATES_UNIT}.service`]: certificateUnitsOf([path]).service,
    [WATCH_UNIT]: fileOf([
      '[Unit]',
      "Description=etcd-warden, watches the API server's encryption keys",
      `PartOf=${DAEMON_UNIT}`,
      '',
      '[Path]',
      `PathChanged=${escaped(path)}`,
      `Unit=${CERTIFICATES_UNIT}.service`,
    ]),
  };
  for (const service of SERVICE_UNITS) {
    const wants = service === DAEMON_UNIT ? ['[Unit]', `Wants=${WATCH_UNIT}`, ''] : [];
    // The name sorts after init.conf, which resets the credentials on systemd 247 and 248.
    units[`${service}.d/keys.conf`] = fileOf([...wants, ...credential]);
  }
  return units;
}

// Renders the timer for the renewals that a path unit misses. inotify watches the file behind a symbolic link, and that
// file stays as it is when the link is swapped.

export const RENEWAL_UNIT = 'etcd-warden-renewal';

/** Its arguments are pairs of a credential name and its source. It is a shell script, because Node would cost more each minute. */
const compareScriptOf = (optionalPattern: string, lastRenewal: string): string[] => [
  `cd ${credentialsDirectoryOf(DAEMON_UNIT)} 2>/dev/null || exit 0;`,
  'while [ $# -gt 0 ]; do',
  // The service starts without an optional file, so its absence must not hold back a certificate.
  `  [ -s "$2" ] && [ -e "$1" ] || case $1 in ${optionalPattern}) shift 2; continue;; *) exit 0;; esac;`,
  '  sources="$sources $(cksum <"$2")"; copies="$copies $(cksum <"$1")"; shift 2;',
  'done;',
  `[ "$sources" != "$copies" ] || exec rm -f ${lastRenewal};`,
  `[ "$sources$copies" != "$(cat ${lastRenewal} 2>/dev/null)" ] || exit 0;`,
  `echo "$sources$copies" >${lastRenewal};`,
  `systemctl start ${CERTIFICATES_UNIT}.service`,
];

/**
 * @param sources the files, by credential name
 * @param optional the names of those that may be missing, besides the API server's keys
 * @returns the contents, by path in the directory of units
 */
export function renewalUnitsOf(
  sources: ReadonlyMap<string, string>,
  optional: readonly string[] = [],
  unit = RENEWAL_UNIT,
): Record<string, string> {
  const pairs = Array.from(sources, ([name, path]) => `${name} ${word(path)}`);
  const script = compareScriptOf([`${KEYS_CREDENTIAL_PREFIX}*`, ...optional].join('|'), `/run/${unit}`);
  const command = ["/bin/sh -c '", ...script, "' sh", ...pairs].join(' \\\n  ');
  return {
    [`${unit}.service`]: fileOf([
      '[Unit]',
      'Description=etcd-warden, compares its certificates with their sources',
      'StartLimitIntervalSec=0',
      '',
      '[Service]',
      'Type=oneshot',
      'LogLevelMax=notice',
      'SyslogLevel=warning',
      'UMask=0077',
      '# It waits while a file is missing. A difference that a restart did not remove causes no second one.',
      `ExecStart=${command.replaceAll('$', () => '$$')}`,
    ]),
    [`${unit}.timer`]: fileOf([
      '[Unit]',
      'Description=etcd-warden, checks for renewed certificates',
      `PartOf=${DAEMON_UNIT}`,
      '',
      '[Timer]',
      'OnActiveSec=1s',
      'OnUnitInactiveSec=1min',
      'AccuracySec=1s',
    ]),
  };
}
