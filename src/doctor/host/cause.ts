/** Decides why the member of this host does not respond. Each rule names one cause, and the first that applies wins. Pure. */
import { etcdctl } from '../../etcd/client/etcdctl.ts';
import { areLocal } from '../../etcd/cluster/peer-urls.ts';
import type { Exit } from '../../etcd/log/exits.ts';
import type { FaultCode, StartCause } from '../../etcd/log/faults.ts';
import { describePeerTls, START_REMEDIES } from '../../etcd/log/diagnosis.ts';
import type { StartObstacle, StartObstacleCode } from '../../platform/start/types.ts';
import { neededRelease, versionOfImage } from '../../platform/start/version.ts';
import { type Step, stepLine } from '../../step.ts';
import { FINDINGS, type FindingCode } from '../../telemetry/findings/findings.ts';
import { hostOf } from '../../util/net/host.ts';
import { plural } from '../../util/words.ts';
import { putManifestBack } from '../../platform/static-pods.ts';
import { command } from '../../util/quote.ts';
import { formatDurationShort } from '../../util/units.ts';
import { restartHazards } from '../members/next-restart.ts';
import { firewallStep, laterUpdateStep, memberUpdateStep, PEER_CODES } from '../members/peer-steps.ts';
import type { Finding } from '../types.ts';
import {
  areHostsGone,
  haveHostsMoved,
  lacksQuorum,
  manualStep,
  peerSteps,
  peerText,
  readLogStep,
  recoverStep,
  remedyStep,
  RUN_AGAIN,
  startStep,
} from './fixes.ts';
import type { Cause, HostFacts, Peer, Peers } from './types.ts';

interface Found {
  readonly code: FindingCode;
  readonly message: string;
  readonly steps: readonly Step[];
  /** etcd can start after these steps: in the usual way, or with this step. */
  readonly starts?: true | Step | undefined;
  readonly isDataGone?: boolean;
}
type Rule = (facts: HostFacts) => Found | undefined;

/** A start loads the whole database, and may receive a snapshot. */
const STARTING_MS = 120_000;

/** @returns undefined if the member serves clients, or if this user cannot tell whether it runs */
export function causeOf(facts: HostFacts): Cause | undefined {
  const { instance, process, port, pod, peers } = facts;
  const isPortTaken = facts.obstacles.some(({ code }) => code === 'port-taken');
  const isUnseen =
    (port !== 'closed' && !isPortTaken && instance.pid === undefined) || (instance.platform === 'kubeadm' && pod === undefined);
  if (process === undefined && isUnseen) return undefined;
  const rules = process === undefined ? STOPPED_RULES : port === 'responds' ? respondingRules(peers) : RUNNING_RULES;
  const [found] = rules.flatMap((rule) => rule(facts) ?? []);
  if (found === undefined) return undefined;
  const { code, message, starts, isDataGone = false } = found;
  const fixes = [...found.steps, ...(starts === undefined ? [] : startSteps(facts, starts === true ? startStep(facts) : starts))];
  const steps = PEER_CODES.has(code) ? fixes : withPeerFixes(fixes, facts);
  const exit = isDataGone ? lastExitOf(facts) : undefined;
  const evidence = [
    ...(exit === undefined || message.includes(exit.text) ? [] : [`its last exit: ${exit.text}`]),
    ...peers.others.map(peerText),
    ...(peers.haveQuorum ? ['the other members have a quorum'] : []),
  ];
  return { code, message, fix: stepLine(fixes[0]!), gone: { data: isDataGone, members: areHostsGone(peers) }, evidence, steps };
}

/** A member that has lost its quorum still accepts connections, but cannot check a password. */
function respondingRules(peers: Peers): readonly Rule[] {
  const arePeersKnown = peers.others.every(({ state }) => ['running', 'stopped', 'unreachable'].includes(state));
  const isCutOff = peers.isExcluded === true || reachesTooFew(peers);
  return [...(isCutOff ? [moved, blocked] : []), ...(arePeersKnown ? [waiting] : [])];
}

function reachesTooFew(peers: Peers): boolean {
  return lacksQuorum({ ...peers, haveQuorum: false });
}

function blockedOf({ others }: Peers): Peer[] {
  return others.filter(({ state }) => state === 'blocked');
}

/** Whatever else is wrong, neither a start nor a replacement helps while the members cannot connect. */
function withPeerFixes(fixes: readonly Step[], { peers, instance: { identity } }: HostFacts): Step[] {
  const closed = reachesTooFew(peers) ? blockedOf(peers).map(({ url }) => url) : [];
  const needsUpdate = identity !== undefined && peers.lostUrl !== undefined && !haveHostsMoved(peers);
  return [
    ...(closed.length > 0 ? [firewallStep(closed)] : []),
    ...fixes,
    ...(needsUpdate ? [laterUpdateStep({ id: identity.memberId, updateBug: peers.updateBug })] : []),
  ];
}

/** A member that starts with force-new-cluster forms a cluster of its own, so no start is printed while it is set. */
function startSteps(facts: HostFacts, start: Step): readonly Step[] {
  const removal = forceOf(facts)?.steps;
  return removal === undefined ? [start, ...(lacksQuorum(facts.peers) ? peerSteps(facts.peers) : [])] : [...removal, RUN_AGAIN];
}

function forceOf({ instance }: HostFacts): Finding | undefined {
  const members = [{ name: instance.effective.name ?? instance.label, instance }];
  return restartHazards({ members }).find(({ code }) => code === 'force-new-cluster-set');
}

const held: Rule = ({ instance: { label, manifest = '' }, hold, pod }) => {
  if (pod?.movedTo !== undefined) {
    const finish = manualStep('finish the restore plan, or run the interrupted etcd-warden command again, such as `member replace`');
    const back = {
      title: 'or, if its data was not touched, move it back',
      commands: [putManifestBack(pod.movedTo, manifest)],
      decision: true,
    };
    return { code: 'etcd-held', message: `the manifest of etcd was moved to ${pod.movedTo} to stop it`, steps: [finish, back] };
  }
  if (hold === undefined || pod !== undefined) return undefined;
  const again = manualStep('run the interrupted etcd-warden command again, such as `member replace`');
  return { code: 'etcd-held', message: `${hold} keeps ${label} stopped`, steps: [again] };
};

const superseded: Rule = ({ instance: { identity }, peers: { successor, others } }) => {
  if (successor !== undefined) {
    const message = `cluster ${identity?.clusterId} of this member was recovered on ${successor.host}, as cluster ${successor.clusterId}`;
    const join = recoverStep('join the recovered cluster instead of starting etcd', '--join', successor.host);
    return { code: 'member-superseded', message, steps: [join], isDataGone: true };
  }
  const foreign = others.filter(({ state }) => state === 'foreign');
  if (foreign.length === 0 || others.some(({ state }) => state === 'running')) return undefined;
  const names = foreign.map(({ name }) => name).join(', ');
  const message = `the data on this host is of cluster ${identity?.clusterId}, but cluster ${foreign[0]!.detail} runs on ${names}`;
  const join = recoverStep('only if that cluster is the one to keep: join it', '--join', hostOf(foreign[0]!.url));
  const steps = [...peerSteps({ others: foreign, haveQuorum: true }), { ...join, decision: true }];
  return { code: 'other-cluster', message, steps, isDataGone: true };
};

const diskHangs: Rule = ({ instance: { label, effective }, disk }) => {
  if (disk !== 'hangs') return undefined;
  const step = manualStep('check the disk with `dmesg`, and reconnect it or reboot this host');
  return { code: 'disk-errors', message: `the disk of ${effective.dataDir ?? label} does not respond`, steps: [step] };
};

const OBSTACLE_CODES: Partial<Record<StartObstacleCode, FindingCode>> = {
  'unit-masked': 'unit-masked',
  'flag-unknown': 'settings-invalid',
  'flag-invalid': 'settings-invalid',
  'flag-conflict': 'settings-invalid',
  'flag-missing': 'settings-invalid',
  'disk-not-mounted': 'disk-not-mounted',
  'directory-unusable': 'disk-not-mounted',
  'disk-read-only': 'disk-read-only',
  'disk-full': 'disk-full',
  'directory-denied': 'permission-denied',
  'data-denied': 'permission-denied',
  'address-missing': 'address-missing',
  'port-taken': 'port-taken',
  'tls-file-unusable': 'tls-file-unusable',
  'certificate-expired': 'certificate-expired',
  'certificate-not-yet-valid': 'certificate-not-yet-valid',
  'peer-certificate-rejected': 'peer-tls-failed',
};
/** The first is a consequence of failed starts, and other rules know more about missing data. */
const NO_CAUSE: ReadonlySet<StartObstacleCode> = new Set(['unit-start-limit', 'directory-missing'] as const);
/** A process that runs has met the other conditions, whatever its files say now. */
const WHILE_RUNNING = /^(?:certificate|peer-certificate|disk-full|disk-read-only)/;

const obstructed: Rule = (facts) => {
  const { process, peers, obstacles } = facts;
  const blocks = (each: StartObstacle): boolean => each.blocks === 'start' || (each.blocks === 'peers' && peers.others.length > 0);
  const applies = ({ code }: StartObstacle): boolean => (process === undefined ? !NO_CAUSE.has(code) : WHILE_RUNNING.test(code));
  const obstacle = obstacles.find((each) => blocks(each) && applies(each));
  return obstacle && { code: OBSTACLE_CODES[obstacle.code] ?? 'unit-blocked', message: obstacle.message, ...removalOf(obstacle, facts) };
};

function removalOf({ code, hint }: StartObstacle, { start, instance }: HostFacts): Pick<Found, 'steps' | 'starts'> {
  const { directories = [], service } = start ?? {};
  const [unmounted] = directories.flatMap((each) => each.unmounted);
  const denied = directories.filter(({ isDenied, deniedFile }) => isDenied || deniedFile !== undefined);
  if (code === 'disk-not-mounted' && unmounted !== undefined) {
    const line = unmounted.source === '/etc/fstab' ? command('mount', unmounted.path) : command('systemctl', 'start', unmounted.path);
    const notes = [`if that disk is permanently gone, remove it from ${unmounted.source} instead`];
    return { steps: [{ title: 'mount the disk', commands: [line], notes }, RUN_AGAIN] };
  }
  if (OBSTACLE_CODES[code] === 'permission-denied' && service?.account !== undefined) {
    const commands = denied.map(({ real }) => command('chown', '-R', `${service.account!.name}:`, real));
    const notes = ['the user also needs write permission there, and access to the directories above'];
    return { steps: [{ title: "give etcd's user its data", commands, notes }], starts: true };
  }
  const steps = [manualStep(hint)];
  return { steps: /^(?:flag|address|unit)-/.test(code) ? withSettingsFiles(steps, instance) : steps, starts: true };
}

function withSettingsFiles([first, ...others]: readonly Step[], { files = [], manifest }: HostFacts['instance']): Step[] {
  const paths = manifest === undefined ? files.map(({ path }) => `/${path}`) : [manifest];
  const notes = [...(first!.notes ?? []), ...(paths.length === 0 ? [] : [`its settings are in ${paths.join(', ')}`])];
  const reload = { title: 'make systemd read the change', commands: ['systemctl daemon-reload'] };
  return [{ ...first!, notes }, ...others, ...(files.length === 0 ? [] : [reload])];
}

const locked: Rule = ({ instance: { label, pid }, disk }) => {
  const lock = typeof disk === 'object' ? disk.lock : undefined;
  if (lock?.pid === undefined || lock.pid === String(pid)) return undefined;
  const stop = manualStep(`stop process ${lock.pid}, or wait until it ends`);
  return { code: 'data-locked', message: `the data of ${label} is locked: ${lock.description}`, steps: [stop], starts: true };
};

const tooOld: Rule = ({ instance: { label, next }, disk, start }) => {
  const version = start?.binary?.version ?? versionOfImage(next?.image);
  const needed = neededRelease(version, typeof disk === 'object' ? [disk.release] : []);
  if (needed === undefined) return undefined;
  const wanted = `etcd ${needed}`;
  const message = `${label} starts etcd ${version}, but its data is from ${wanted}`;
  return { code: 'binary-too-old', message, steps: [manualStep(`install ${wanted} again`)], starts: true };
};

const DATA_FAULTS: ReadonlySet<FaultCode> = new Set([
  'wal-damaged',
  'entries-lost',
  'snapshot-missing',
  'database-damaged',
  'data-missing',
  'member-was-removed',
] as const);

/** A start that fails before etcd has created its WAL leaves no data, or only an empty database. */
function isEmpty({ disk }: HostFacts): boolean {
  return typeof disk === 'object' && (disk.data === 'none' || disk.damageCode === 'data-missing');
}

function rebuildSteps({ peers }: HostFacts): Step[] {
  const title = peers.haveQuorum ? 'replace this member from the others' : 'rebuild this member from the newest data that is left';
  const recover = recoverStep(`${title}; its old data is kept`);
  const last = { ...recover, title: `only if they cannot form a quorum: ${title}`, decision: true };
  const mayReturn = peers.others.length > 1 && lacksQuorum(peers, false);
  return mayReturn ? [...peerSteps({ ...peers, haveQuorum: true }), last] : [recover];
}

const FIND_DATA = manualStep('only if the data is elsewhere: mount its disk, or correct data-dir');

function firstStartStep(facts: HostFacts): Step {
  return { ...startStep(facts), title: 'only if this member has never run: start it', decision: true };
}

/** etcd's reason for a failed start outranks what that start has left behind, unless the others know that the member had data. */
const firstStartFailed: Rule = (facts) => {
  const { peers, disk } = facts;
  const exit = lastExitOf(facts);
  if (!isEmpty(facts) || peers.knowMember === true || exit?.hasExited !== true || DATA_FAULTS.has(exit.code)) return undefined;
  const hasLeftDatabase = typeof disk === 'object' && disk.data === 'present';
  // A process whose data directory is deleted also exits for a missing file.
  const isFailedStart = hasLeftDatabase || (exit.code === 'start-failed' && exit.cause !== 'file-missing');
  if (!isFailedStart) return undefined;
  const { starts, ...reason } = reasonOf(exit, facts);
  if (peers.knowMember === false) return { ...reason, starts };
  const rebuild = { ...recoverStep('only if it has run, and its data is lost: rebuild it'), decision: true };
  return { ...reason, steps: [...reason.steps, firstStartStep(facts), FIND_DATA, rebuild], isDataGone: true };
};

const dataGone: Rule = (facts) => {
  const { instance, peers } = facts;
  const disk = typeof facts.disk === 'object' ? facts.disk : undefined;
  const exit = lastExitOf(facts);
  const gone = (code: FindingCode, message: string, more: readonly Step[] = []): Found => ({
    code,
    message,
    steps: [...rebuildSteps(facts), ...more],
    isDataGone: true,
  });
  // A member that was added starts empty.
  if (disk !== undefined && isEmpty(facts) && peers.knowMember !== false) {
    const message = `the data directory ${disk.dataDir} ${disk.exists ? 'has no data' : 'does not exist'}`;
    return gone('data-missing', message, [...(peers.knowMember === true ? [] : [firstStartStep(facts)]), FIND_DATA]);
  }
  // The log may be about data that was replaced since.
  const isAboutThisData = exit?.followedBy === 'start' || (disk?.changedMs ?? 0) < (exit?.timeMs ?? Infinity) + 1_000;
  // etcd blames its WAL for missing .snap files, and names no file if the WAL has no header.
  const doFilesSayMore = disk?.damageCode === 'snapshot-missing' || disk?.damageCode === 'wal-damaged';
  if (exit !== undefined && DATA_FAULTS.has(exit.code) && isAboutThisData && disk?.data !== 'none' && !doFilesSayMore)
    return gone(exit.code, `${FINDINGS[exit.code].title}: ${instance.label} exits with "${exit.text}"`);
  const [damage] = disk?.damage ?? [];
  const code = disk?.damageCode ?? 'database-damaged';
  return damage === undefined || isEmpty(facts) ? undefined : gone(code, `the data of ${instance.label} is damaged: ${damage}`);
};

function lastExitOf({ log }: HostFacts): Exit | undefined {
  return log?.exit?.followedBy === 'success' ? undefined : log?.exit;
}

const unsupervised: Rule = (facts) => {
  const { pod, instance } = facts;
  if (pod?.isManifestInvalid === true) {
    const message = `${instance.manifest} is not a valid manifest of an etcd pod`;
    return { code: 'settings-invalid', message, steps: [manualStep(`correct ${instance.manifest}`), RUN_AGAIN] };
  }
  if (pod?.down === undefined) return undefined;
  const { unit, error } = pod.down;
  const message = `${unit} is not running, so nothing starts the etcd pod${error === undefined ? '' : `. It failed with: ${error}`}`;
  const notes = [`if it does not stay up, read its log\n${command('journalctl', '-e', '-u', unit)}`];
  const start = { title: `start ${unit}`, commands: [command('systemctl', 'start', unit)], notes };
  return { code: unit === 'kubelet' ? 'kubelet-down' : 'runtime-down', message, steps: [], starts: start };
};

const EXIT_CODES: Partial<Record<StartCause, FindingCode>> = {
  'setting-conflict': 'settings-invalid',
  'setting-unknown': 'settings-invalid',
  'setting-invalid': 'settings-invalid',
  'address-in-use': 'port-taken',
  'address-missing': 'address-missing',
  'permission-denied': 'permission-denied',
  'certificate-unusable': 'tls-file-unusable',
  'binary-too-old': 'binary-too-old',
  'data-locked': 'data-locked',
  'unit-invalid': 'unit-blocked',
  'peers-unreachable': 'waiting-for-peers',
  'start-timeout': 'waiting-for-peers',
};

const exited: Rule = (facts) => {
  const { unitState, port } = facts;
  const exit = lastExitOf(facts);
  // An operator has stopped the unit since, or k3s runs with its etcd.
  if (exit === undefined || unitState === 'inactive' || port === 'silent' || DATA_FAULTS.has(exit.code)) return undefined;
  return reasonOf(exit, facts);
};

function reasonOf(exit: Exit, facts: HostFacts): Found {
  const { instance } = facts;
  const { cause, text, times } = exit;
  const code = (cause && EXIT_CODES[cause]) ?? exit.code;
  const how = code === 'out-of-memory' ? 'ran out of memory' : times > 1 ? `has failed ${times} times` : 'has failed';
  const fix = code === 'crashed' || code === 'waiting-for-peers' ? [] : [remedyStep(cause ? START_REMEDIES[cause] : FINDINGS[code].act)];
  // An exit status without a line of etcd is no crash: etcd may have given its reason in a log that was not read.
  const isSilent = facts.log?.isUnexplained === true && /\bcode=exited\b/.test(text);
  if (isSilent)
    return {
      code: 'start-failed',
      message: `${instance.label} ${how}, and its log has no reason: ${text}`,
      steps: [readLogStep(facts)],
      starts: true,
    };
  const steps = code === 'settings-invalid' ? withSettingsFiles(fix, instance) : fix;
  return { code, message: `${instance.label} ${how}: ${text}`, steps, starts: true };
}

const stopped: Rule = (facts) => {
  const { instance, unitState, obstacles, disk, log, pod } = facts;
  const { label } = instance;
  if (forceOf(facts) !== undefined)
    return {
      code: 'force-new-cluster-set',
      message: `${label} is stopped, and would start with force-new-cluster`,
      steps: [],
      starts: true,
    };
  if (disk === undefined && log === undefined && unitState !== 'inactive' && facts.gaps.length > 0) {
    const asRoot = { title: 'find out why, as root', commands: ['sudo etcd-warden doctor'], decision: true };
    // Root has met a timeout, or an etcd whose data and log are elsewhere.
    const steps = facts.isRoot === true ? [readLogStep(facts), { ...RUN_AGAIN, decision: true }] : [asRoot];
    return { code: 'etcd-stopped', message: `${label} is not running${unitState ? ` (${unitState})` : ''}`, steps };
  }
  if (obstacles.some(({ code }) => code === 'unit-disabled'))
    return { code: 'unit-disabled', message: `${label} is stopped, and does not start at boot`, steps: [], starts: true };
  const message = pod === undefined ? `${label} is stopped` : `the kubelet runs, but ${label} does not`;
  const isSupervised = unitState !== undefined || pod !== undefined;
  const mayHaveFailed = isSupervised && log === undefined && unitState !== 'inactive';
  if (mayHaveFailed)
    return { code: 'etcd-stopped', message: `${message}, and its log was not read`, steps: [readLogStep(facts)], starts: true };
  return { code: 'etcd-stopped', message, steps: [], starts: true };
};

const suspended: Rule = ({ instance: { label }, process }) => {
  if (process?.state !== 'T') return undefined;
  const resume = { title: 'let the process continue', commands: [command('kill', '-CONT', String(process.pid))] };
  return { code: 'etcd-unresponsive', message: `${label} is suspended by a signal`, steps: [resume] };
};

const cutOffByTls: Rule = ({ instance: { label, effective }, peers, log }) => {
  const failing = peers.others.filter(({ state }) => state === 'tls-failed');
  const [logged] = log?.peerTls ?? [];
  if (peers.others.some(({ state }) => state === 'running') && (logged === undefined || failing.length > 0)) return undefined;
  const names = (failing.length > 0 ? failing : peers.others).map(({ name }) => name).join(', ');
  if (logged !== undefined) {
    const { measured, remedy } = describePeerTls(logged, effective.name ?? label, names);
    return { code: 'peer-tls-failed', message: measured, steps: [remedyStep(remedy)], starts: true };
  }
  if (failing.length === 0) return undefined;
  const message = `${label} runs, but cannot connect to ${names}: ${failing[0]!.detail}`;
  return { code: 'peer-tls-failed', message, steps: [remedyStep(FINDINGS['peer-tls-failed'].act)], starts: true };
};

const moved: Rule = ({ instance: { label, identity, effective }, peers }) => {
  const { lostUrl, quorumAccess } = peers;
  if (haveHostsMoved(peers)) {
    const old = [lostUrl ?? [], peers.others.filter(({ state }) => state === 'moved').map(({ url }) => url)].flat();
    const message = `${label} runs, but finds no quorum: the member list still has the old ${plural(old.length, 'address', 'addresses')} ${old.join(', ')}`;
    return { code: 'peer-url-stale', message, steps: peerSteps(peers) };
  }
  if (lostUrl === undefined || identity === undefined || quorumAccess === undefined) return undefined;
  const message = `${label} runs, but its peer URL in the member list, ${lostUrl}, no longer leads to it`;
  const hasNewUrl = !effective.peerUrls.includes(lostUrl) && !areLocal(effective.peerUrls);
  const member = { id: identity.memberId, updateBug: peers.updateBug };
  const steps = hasNewUrl
    ? [memberUpdateStep(member, effective.peerUrls, (...args) => etcdctl(quorumAccess, ...args))]
    : [manualStep('correct the URLs in its settings, and restart etcd'), laterUpdateStep(member)];
  return { code: 'peer-url-stale', message, steps };
};

const blocked: Rule = ({ instance: { label }, peers }) => {
  const closed = blockedOf(peers);
  if (closed.length === 0) return undefined;
  const names = closed.map(({ name, url }) => `${name} (${url})`).join(', ');
  const message = `${label} runs, but cannot reach the peer port of ${names}, although the client port can be reached`;
  const steps = [firewallStep(closed.map(({ url }) => url)), ...(lacksQuorum(peers) ? peerSteps(peers) : [])];
  return { code: 'peer-port-unreachable', message, steps };
};

const waiting: Rule = ({ instance: { label }, peers }) => {
  if (!lacksQuorum(peers)) return undefined;
  const missing = peers.others.filter(({ state }) => state !== 'running').map(({ name }) => name);
  const message = `${label} runs, and waits for ${missing.join(', ')}: it serves no clients without a quorum`;
  return { code: 'waiting-for-peers', message, steps: peerSteps(peers) };
};

const unresponsive: Rule = ({ instance: { label, effective }, process, port, peers }) => {
  // It may listen in a network of its own, or on a socket file.
  if (port !== 'silent') return undefined;
  const { ageMs } = process!;
  const message = `${label} has run for ${formatDurationShort(ageMs)}, but serves no clients`;
  if (ageMs < STARTING_MS)
    return {
      code: 'etcd-unresponsive',
      message,
      steps: [manualStep('wait: etcd may still be starting, or a defragmentation may block it')],
    };
  const firewall =
    peers.others.length === 0
      ? []
      : [manualStep(`check that the other members can reach the peer port of this host, ${effective.peerUrls.join(',')}`)];
  const defragmentation = manualStep('wait if a defragmentation blocks it');
  return { code: 'etcd-unresponsive', message, steps: [...firewall, defragmentation], starts: true };
};

/** What forbids a start comes first. A cause comes before its effects: a full disk also stops the kubelet. */
const STOPPED_RULES = [held, superseded, diskHangs, obstructed, locked, tooOld, firstStartFailed, dataGone, unsupervised, exited, stopped];
const RUNNING_RULES = [suspended, superseded, diskHangs, locked, obstructed, cutOffByTls, moved, blocked, waiting, exited, unresponsive];
