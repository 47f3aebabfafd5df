/** Decides what keeps etcd from starting on this host, now or after a reboot. Pure. */
import { dirname } from 'node:path';
import { isWithin } from '../../util/mounts.ts';
import { WAL_FILE_BYTES } from '../../data-dir/wal.ts';
import { command } from '../../util/quote.ts';
import { formatBytes } from '../../util/units.ts';
import { configFileOf, isSet, type UsedSettings, settingOf, variableOf } from '../settings.ts';
import { smallerWalFlagsOf, walRetentionOf } from '../wal-retention.ts';
import type { DirectoryFacts, NewData, StartFacts, StartObstacle, StartObstacleCode, TlsFileFacts } from './types.ts';

/** The directories and files of a new member, with room for its first snapshots. */
const NEW_INODES = 32;

type Found = StartObstacle | false | undefined;

/** etcd ignores the files of a port without TLS. */
export function usesTls(launch: UsedSettings, side: 'client' | 'peer'): boolean {
  return settingOf(launch, `listen-${side}-urls`)?.includes('https:') === true;
}

function obstacle(code: StartObstacleCode, message: string, hint: string, blocks: StartObstacle['blocks'] = 'start'): StartObstacle {
  return { code, blocks, message, hint };
}

function run(...argv: string[]): string {
  return `run \`${command(...argv)}\``;
}

/** Returns causes before their effects: a disk that is not mounted also lacks its directories. */
export function findStartObstacles(facts: StartFacts, newData?: NewData): StartObstacle[] {
  const found = [
    ...facts.directories.flatMap(mountObstacles),
    ...unitObstacles(facts),
    ...kubeletObstacles(facts),
    ...settingObstacles(facts),
    ...facts.directories.flatMap((directory) => directoryObstacles(directory, facts, newData)),
    ...listenerObstacles(facts),
    ...facts.tlsFiles.map((file) => tlsFileObstacle(file, facts)),
  ].filter((each) => each !== false && each !== undefined);
  // Two directories can be on one disk, and two flags can name one file.
  return [...new Map(found.map((each) => [each.message, each])).values()];
}

function mountObstacles({ unmounted, manualMount }: DirectoryFacts): Found[] {
  return [
    ...unmounted.map(({ path, source }) =>
      obstacle(
        'disk-not-mounted',
        `${path} is not mounted, although ${source} names it, and etcd's data belongs there`,
        `mount it. If that disk is permanently gone, remove ${source === '/etc/fstab' ? 'its line' : 'the mount unit'}`,
      ),
    ),
    manualMount !== undefined &&
      obstacle('disk-not-mounted-at-boot', `nothing mounts ${manualMount} after a reboot`, 'add it to /etc/fstab', 'boot'),
  ];
}

function unitObstacles({ service, directories }: StartFacts): Found[] {
  if (service === undefined) return [];
  const { name, unknownAccount, failedConditions } = service;
  const show = `\`${command('systemctl', 'cat', name)}\` shows its files`;
  return [
    ...service.unloadable.map(({ unit, state }) => {
      const subject = unit === name ? name : `${name} requires ${unit}, which`;
      return state === 'masked'
        ? obstacle('unit-masked', `${subject} is masked`, run('systemctl', 'unmask', unit))
        : obstacle('unit-unloadable', `${subject} cannot be loaded (${state})`, `correct that; ${show}`);
    }),
    service.refusesManualStart && obstacle('unit-refuses-start', `${name} has RefuseManualStart=yes`, `remove that; ${show}`),
    failedConditions.length > 0 &&
      obstacle(
        'unit-condition',
        `systemd does not start ${name}, because ${failedConditions.join(' and ')} fails`,
        `meet or remove that condition; ${show}`,
      ),
    unknownAccount !== undefined &&
      obstacle('unit-user-missing', `${name} runs as ${unknownAccount}, but this host has no such user or group`, 'create it'),
    ...service.missing.map(({ directive, path }) => {
      const isDataDir = directories[0] !== undefined && isWithin(directories[0].path, path);
      const message = `${name} has ${directive}=${path}, which does not exist`;
      return isDataDir
        ? obstacle('directory-missing', message, 'put the data back, or run `etcd-warden recover`')
        : obstacle('unit-path-missing', message, `put it back, or correct the unit; ${show}`);
    }),
    service.hitStartLimit &&
      obstacle('unit-start-limit', `${name} has failed too often, so systemd no longer starts it`, run('systemctl', 'reset-failed', name)),
    !service.startsAtBoot && obstacle('unit-disabled', `${name} does not start after a reboot`, run('systemctl', 'enable', name), 'boot'),
  ];
}

export function kubeletObstacles({ kubelet }: Pick<StartFacts, 'kubelet'>): Found[] {
  const { isDisabled = false, deadRuntime, deadImageService, refusesSwap = false } = kubelet ?? {};
  return [
    refusesSwap &&
      obstacle('swap-on', 'swap is on, so the kubelet would not start', `${run('swapoff', '-a')}, and remove the swap from /etc/fstab`),
    deadRuntime !== undefined && obstacle('runtime-down', `the container runtime does not listen at ${deadRuntime}`, 'start it'),
    deadImageService !== undefined &&
      obstacle('runtime-down', `the kubelet's image service does not listen at ${deadImageService}`, 'start it'),
    isDisabled && obstacle('unit-disabled', 'the kubelet does not start after a reboot', run('systemctl', 'enable', 'kubelet'), 'boot'),
  ];
}

function settingObstacles({ label, next, binary, service }: StartFacts): Found[] {
  const hasFile = configFileOf(next.settings) !== undefined;
  const isFlag = (flag: string): boolean => next.settings.some(({ name, source }) => name === flag && source === 'flag');
  const twice = hasFile ? undefined : next.settings.find(({ name, source }) => source === 'variable' && isFlag(name))?.name;
  const lacks = (flag: string): boolean => next.complete && !settingOf(next, flag);
  const lacksCertificate = (prefix: string): boolean => lacks(`${prefix}cert-file`) && !isSet(next, `${prefix}auto-tls`);
  const missing = [
    !hasFile && !lacks('listen-client-urls') && lacks('advertise-client-urls') && ['listen-client-urls', 'advertise-client-urls'],
    usesTls(next, 'client') && lacksCertificate('') && ['https in listen-client-urls', 'cert-file'],
    usesTls(next, 'peer') && lacksCertificate('peer-') && ['https in listen-peer-urls', 'peer-cert-file'],
  ].filter((each) => each !== false);
  const unusable = `${label} cannot execute ${binary?.path} (${binary?.error})`;
  return [
    binary?.error !== undefined &&
      obstacle('binary-unusable', unusable, 'install the etcd binary again', service?.prepares ? 'maybe' : 'start'),
    binary?.unknownFlag !== undefined &&
      obstacle('flag-unknown', `${label} has --${binary.unknownFlag}, which ${binary.path} does not know`, 'remove or rename that flag'),
    binary?.invalidFlag !== undefined &&
      obstacle('flag-invalid', `${label} has a value for --${binary.invalidFlag} that ${binary.path} rejects`, 'correct the setting'),
    twice !== undefined &&
      obstacle('flag-conflict', `${label} has both --${twice} and ${variableOf(twice)}, which etcd rejects`, 'remove one of them'),
    ...missing.map(([given, flag]) => obstacle('flag-missing', `${label} has ${given}, but no ${flag}`, `add ${flag} to its settings`)),
  ];
}

function directoryObstacles(directory: DirectoryFacts, facts: StartFacts, newData: NewData | undefined): Found[] {
  const { role, path, real, state, deniedFile } = directory;
  const { account, prepares, stateDirectories = [], writablePaths } = facts.service ?? {};
  if (state === 'file') return [obstacle('directory-unusable', `${path} is not a directory`, 'move that file away')];
  if (state === 'dangling-link')
    return [obstacle('link-dangling', `${path} leads to ${real}, which does not exist`, 'mount its disk, or create that directory')];
  if (directory.isReadOnly)
    return [obstacle('disk-read-only', `${path} is read-only`, '`dmesg` shows whether its disk has failed. Repair or remount it')];
  const isIn = (directories: readonly string[]): boolean => directories.some((each) => isWithin(path, each) || isWithin(real, each));
  const denied = (code: StartObstacleCode, what: string, hint: string): Found =>
    !stateDirectories.includes(path) &&
    obstacle(code, `${facts.label} runs as ${account?.name}, who may not ${what}`, hint, prepares ? 'maybe' : 'start');
  const chown = `${run('chown', '-R', `${account?.name}:`, real)}, and check the directories above it`;
  const createsWal = role === 'wal' && newData?.joins === true;
  return [
    writablePaths !== undefined &&
      !isIn(writablePaths) &&
      obstacle('disk-read-only', `ProtectSystem=strict makes ${path} read-only for ${facts.label}`, 'add it to ReadWritePaths='),
    directory.isDenied && state === 'directory' && denied('directory-denied', `write to ${path}`, chown),
    directory.isDenied &&
      state === 'missing' &&
      denied('directory-missing', `create ${path}`, 'put the data back, or run `etcd-warden recover`'),
    !directory.isDenied && deniedFile !== undefined && newData === undefined && denied('data-denied', `write to ${deniedFile}`, chown),
    createsWal &&
      directory.isParentDenied &&
      denied(
        'directory-denied',
        `write to ${dirname(path)}, where etcd prepares a new WAL`,
        'use a wal-dir inside a directory of that user',
      ),
    spaceObstacle(directory, facts, newData),
  ];
}

/** etcd preallocates the WAL file that it writes to, and the next one. */
function spaceObstacle(directory: DirectoryFacts, facts: StartFacts, newData: NewData | undefined): Found {
  const { path, device, freeBytes, freeInodes } = directory;
  const [data, ofWal = data!] = facts.directories;
  const holdsWal = device === ofWal.device;
  const walFiles = newData === undefined ? Number(ofWal.wal?.hasSpare !== true) : 2;
  const needed = (device === data!.device ? (newData?.databaseBytes ?? 0) : 0) + (holdsWal ? walFiles * WAL_FILE_BYTES : 0);
  if (freeBytes !== undefined && (freeBytes < needed || freeBytes === 0)) {
    const message = `the disk of ${path} has ${formatBytes(freeBytes)} free${needed === 0 ? '' : `, but etcd needs ${formatBytes(needed)}`}`;
    if (newData !== undefined) return obstacle('disk-full', message, 'free up space, because the old data stays on this disk');
    const full = obstacle('disk-full', message, 'free up space');
    return holdsWal ? blameWal(full, ofWal, facts) : full;
  }
  const isOutOfInodes = freeInodes !== undefined && freeInodes < (newData === undefined ? 1 : NEW_INODES);
  return isOutOfInodes && obstacle('disk-full', `the disk of ${path} has ${freeInodes} free inodes`, 'delete files that are not needed');
}

/** Names the WAL if that is what has filled the disk, because etcd would fill it again. */
function blameWal(full: StartObstacle, { wal, freeBytes = 0, capacityBytes }: DirectoryFacts, { next, binary }: StartFacts): StartObstacle {
  if (wal === undefined) return full;
  const flags = smallerWalFlagsOf({ wal, freeBytes, capacityBytes }, walRetentionOf(next, binary?.version));
  if (flags.length === 0) return full;
  return {
    ...full,
    message: `${full.message}; its WAL takes ${formatBytes(wal.bytes)}`,
    hint: `free up space or enlarge the disk, but delete no WAL file; to keep the WAL smaller, give etcd ${flags.join(' ')}`,
  };
}

function listenerObstacles({ label, listeners }: StartFacts): Found[] {
  return listeners.map(({ flag, url, address, takenBy }) => {
    const setting = `${label} has ${flag}=${url}`;
    const why = address === 'name' ? 'etcd listens only on IP addresses' : 'this host does not have that address';
    if (address !== 'present') return obstacle('address-missing', `${setting}, but ${why}`, 'correct the URLs in its settings');
    return takenBy && obstacle('port-taken', `${setting}, but process ${takenBy.pid} (${takenBy.name}) listens there`, 'stop that process');
  });
}

function tlsFileObstacle(
  { flag, path, state, validity, peerFault }: TlsFileFacts,
  { platform, nowMs, next, service }: StartFacts,
): StartObstacle | undefined {
  const renewLeaf = platform === 'kubeadm' ? `renew it with \`${command('kubeadm', 'certs', 'renew', 'all')}\`` : 'renew it';
  const renew = flag.endsWith('ca-file') ? 'rotate the CA' : renewLeaf;
  const putBack = 'put the file back; `etcd-warden show latest` lists the files of a backup';
  const unusable = {
    missing: [`etcd needs ${path}, which does not exist`, putBack],
    denied: [
      `etcd needs ${path}, which its user ${service?.account?.name} may not read`,
      'correct the owner or mode of the file and its directory',
    ],
    invalid: [`${path} is not a ${flag.endsWith('key-file') ? 'private key without a passphrase' : 'certificate'} in PEM format`, putBack],
    'other-key': [`the certificate ${path} does not match its private key`, renew],
  } as const;
  if (state !== 'usable') {
    const blocks = state === 'denied' && service?.prepares ? 'maybe' : 'start';
    return obstacle('tls-file-unusable', unusable[state][0], unusable[state][1], blocks);
  }
  const { fromMs = nowMs, toMs = nowMs } = validity ?? {};
  if (toMs < nowMs) return obstacle('certificate-expired', `the certificate ${path} expired at ${new Date(toMs).toISOString()}`, renew);
  if (fromMs > nowMs)
    return obstacle(
      'certificate-not-yet-valid',
      `the certificate ${path} is not valid before ${new Date(fromMs).toISOString()}`,
      "check this host's clock",
    );
  const faults = {
    name: `it does not name the host of ${next.peerUrls.join(' or ')}`,
    issuer: 'no CA in peer-trusted-ca-file has signed it',
    usage: 'it lacks the extended key usage clientAuth',
  };
  return (
    peerFault &&
    obstacle('peer-certificate-rejected', `other members would reject the certificate ${path}: ${faults[peerFault]}`, renew, 'peers')
  );
}
