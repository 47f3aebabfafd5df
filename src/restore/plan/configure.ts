/** Builds the steps that list the settings with which the restored members must start. Settings that all members share are printed once. */
import { areLocal } from '../../etcd/cluster/peer-urls.ts';
import { variableOf } from '../../platform/settings.ts';
import { changeHostPath, heldPathOf } from '../../platform/static-pods.ts';
import { hostOf } from '../../util/net/host.ts';
import { assignment, quote } from '../../util/quote.ts';
import { DEFAULT_NAME, DEFAULT_PEER_URL } from '../build/targets.ts';
import { keepsUnseenSettings } from './docker.ts';
import { listenUrls } from './members.ts';
import { EACH_MEMBER_HOST, step, whereOf } from './step.ts';
import type { MemberSettings, PlanInput, PlanStep } from './types.ts';

export type Pair = readonly [name: string, value: string];

export const FORMS: Readonly<Record<NonNullable<PlanInput['form']>, (setting: Pair) => string>> = {
  flag: ([name, value]) => quote(`--${name}=${value}`),
  variable: ([name, value]) => assignment(variableOf(name), value),
  file: ([name, value]) => `${name}: ${JSON.stringify(value)}`,
};

const COMMON = {
  name: 'configure',
  title: 'check that etcd starts with these settings',
  why: 'etcd reads the initial-* settings only if it does not find the restored data directory. In that case, with `existing` it copies the data from the other members or fails to start. With `new` it would serve an empty database without any error',
} as const;

export function configureSteps(input: PlanInput, members: readonly MemberSettings[]): PlanStep[] {
  const { platform } = input;
  if (keepsUnseenSettings(input))
    return [
      step({
        ...COMMON,
        title: 'check that etcd uses the restored data directory',
        why: 'from another directory, etcd would serve the old data or an empty database',
        where: EACH_MEMBER_HOST,
      }),
    ];
  if (platform === 'plain' && !isInContainer(input))
    return [
      step({
        ...COMMON,
        title: 'if a unit or a script starts etcd: give it the flags of the next step',
        where: EACH_MEMBER_HOST,
        notes: ['keep its other settings, such as certificates and the quota', ...staleWalNotes(input)],
      }),
    ];
  if (platform !== 'kubeadm') return settingsSteps(members, serviceSettingsOf(input));
  const volumes = volumeSteps(input, members);
  const isComplete = volumes.length > 0 && members.every(hasDefaultIdentity) && staleWalNotes(input).length === 0;
  return isComplete ? volumes : [...volumes, ...settingsSteps(members, manifestSettingsOf(input, members))];
}

/** How the settings of a platform are shown. */
interface SettingsForm extends Pick<PlanStep, 'why' | 'commands' | 'notes'> {
  /** Introduces the settings. */
  readonly heading: string;
  readonly pairsOf: (member: MemberSettings) => Pair[];
  readonly newHostPairsOf?: (member: MemberSettings) => Pair[];
  readonly write: (setting: Pair) => string;
}

function settingsSteps(members: readonly MemberSettings[], { why, commands, notes, heading, ...form }: SettingsForm): PlanStep[] {
  const common = { ...COMMON, why };
  const all = members.map((member) => ({ member, pairs: form.pairsOf(member) }));
  const lines = (title: string, pairs: readonly Pair[]): string => [title, ...pairs.map(form.write)].join('\n');
  const newHostNotes = (member: MemberSettings): string[] => {
    const pairs = form.newHostPairsOf?.(member) ?? [];
    return pairs.length === 0 ? [] : [lines(NEW_HOST_NOTE, pairs)];
  };
  const [first] = all;
  if (all.length === 1 && first !== undefined) {
    const { member, pairs } = first;
    return [
      step({
        ...common,
        where: whereOf(member),
        member: member.name,
        commands,
        notes: [...notes, lines(heading, pairs), ...newHostNotes(member)],
      }),
    ];
  }

  const isShared = ([name, value]: Pair): boolean =>
    all.every(({ pairs }) => pairs.some((other) => other[0] === name && other[1] === value));
  return [
    step({ ...common, where: EACH_MEMBER_HOST, commands, notes: [...notes, lines(heading, (first?.pairs ?? []).filter(isShared))] }),
    ...all.map(({ member, pairs }) => {
      const own = pairs.filter((pair) => !isShared(pair));
      return step({
        ...common,
        where: whereOf(member),
        member: member.name,
        notes: [lines('also, for this member', own), ...newHostNotes(member)],
      });
    }),
  ];
}

function serviceSettingsOf(input: PlanInput): SettingsForm {
  const { platform, settings, form = 'flag' } = input;
  const conflict =
    form === 'file'
      ? 'with a configuration file, etcd ignores environment variables and most flags'
      : 'etcd rejects a setting that is given as both a flag and an environment variable, such as --name and ETCD_NAME';
  const where = settings === undefined ? 'set' : `set in ${settings}, which the systemd unit on this host reads`;
  const areInUnit = platform === 'systemd' && settings === undefined;
  return {
    why: COMMON.why,
    commands: areInUnit ? ['systemctl daemon-reload'] : [],
    notes: [conflict, ...containerVolumeNotes(input), ...staleWalNotes(input)],
    heading: `these settings must be ${where}; keep all other settings, such as listen URLs, certificates and the quota`,
    pairsOf: (member) => servicePairsOf(input, member),
    newHostPairsOf: (member) => newHostPairsOf(input, member),
    write: FORMS[form],
  };
}

/**
 * Leaves out the listen URLs unless they are known, or must change on this host. They are often wider than the advertised URLs,
 * and include 127.0.0.1.
 */
export function servicePairsOf({ targets }: PlanInput, member: MemberSettings): Pair[] {
  const { listenClientUrls, formerListenClientUrls } = targets.find((each) => each.member === member.name) ?? {};
  if (formerListenClientUrls !== undefined) return pairsOf(member);
  const unknown = listenClientUrls === undefined ? ['listen-peer-urls', 'listen-client-urls'] : ['listen-peer-urls'];
  return pairsOf(member).filter(([name]) => !unknown.includes(name));
}

/** Returns the listen URLs that {@link servicePairsOf} leaves out, for a host on which etcd still listens only on localhost. */
export function newHostPairsOf(input: PlanInput, member: MemberSettings): Pair[] {
  const isLive = member.peerUrls.some((url) => input.livePeerUrls?.includes(url));
  const hasContainer = input.targets.some((target) => target.member === member.name && target.container !== undefined);
  if (isLive || hasContainer) return [];
  const listed = new Map(servicePairsOf(input, member));
  const advertised = { 'listen-peer-urls': member.peerUrls, 'listen-client-urls': member.clientUrls };
  return Object.entries(advertised).flatMap(([name, urls]): Pair[] => {
    const known = listed.get(name)?.split(',');
    const isLoopbackOnly = known?.every((url) => /^(?:localhost$|127\.|::1$)/u.test(hostOf(url))) === true;
    const mayBeUnreachable = known === undefined || (isLoopbackOnly && !areLocal(urls));
    return mayBeUnreachable ? [[name, listenUrls(urls)]] : [];
  });
}

const NEW_HOST_NOTE =
  'an existing host keeps its listen URLs. Only on a new or reinstalled host, or for a new address, set these, and add any URL that local clients use';

/** A complete command line must have listen URLs, even if they are unknown. */
export function keptListenerNotes({ targets }: PlanInput, { name }: MemberSettings): string[] {
  const { clientUrls, listenClientUrls } = targets.find(({ member }) => member === name) ?? {};
  const hadUnknownListeners = clientUrls !== undefined && listenClientUrls === undefined;
  return hadUnknownListeners ? ['if it had other listen URLs, such as one on 127.0.0.1, keep those in place of these'] : [];
}

export function containerVolumeNotes({ platform, targets }: PlanInput): string[] {
  const moved = platform === 'docker' ? targets.find(({ movedFrom }) => movedFrom !== undefined) : undefined;
  if (moved === undefined) return [];
  return [`the volume at ${(moved.inside ?? moved).dataDir} in the container must be ${moved.dataDir}, instead of ${moved.movedFrom}`];
}

export function manifestPairsOf(member: MemberSettings): Pair[] {
  const shown = hasDefaultIdentity(member) ? DIRECTORY_SETTINGS : IN_MANIFEST;
  return pairsOf(member).filter(([name]) => shown.test(name));
}

function manifestSettingsOf(input: PlanInput, members: readonly MemberSettings[]): SettingsForm {
  const { unit = 'etcd', host, targets } = input;
  const directories = [...new Set(members.map(({ dataDir }) => dataDir))].join(' or ');
  const paths = targets.some(({ inside }) => inside !== undefined) ? 'hostPath' : 'hostPath and the mountPath';
  const rule = `Each line below must appear exactly once under \`command\`; keep the other lines. The ${paths} of the data volume must be ${directories}`;
  const isHeld = host?.isManifestMissing !== true;
  const intro = isHeld ? `the command prints the current settings in ${heldPathOf(unit)}` : 'edit the manifest of etcd';
  return {
    why: MANIFEST_REASON,
    commands: isHeld ? [`grep -nE -- '--(name|data-dir|wal-dir|initial-advertise-peer-urls)=|[pP]ath: ' ${quote(heldPathOf(unit))}`] : [],
    notes: [`${intro}. ${rule}`, ...staleWalNotes(input)],
    heading: 'the manifest must contain these lines',
    pairsOf: manifestPairsOf,
    write: manifestLine,
  };
}

/** On kubeadm, a new data directory replaces the old one as the volume of the pod. */
export function volumeSteps({ targets, unit = 'etcd' }: PlanInput, members: readonly MemberSettings[]): PlanStep[] {
  return members.flatMap((member) => {
    const { movedFrom, inside } = targets.find((target) => target.member === member.name) ?? {};
    if (movedFrom === undefined || inside === undefined) return [];
    return step({
      name: COMMON.name,
      title: "make the new directory the volume of etcd's pod",
      why: `only the hostPath changes. The mountPath and --data-dir stay ${inside.dataDir}, because they are paths in the container`,
      where: whereOf(member),
      member: member.name,
      commands: changeHostPath(unit, movedFrom, member.dataDir),
      answer: 'the changed line. If there is none, edit the manifest manually',
      notes: [
        `also set \`etcd.local.dataDir\` to ${member.dataDir} in the ConfigMap kubeadm-config once the cluster is up, or \`kubeadm upgrade\` starts etcd on the old data`,
      ],
    });
  });
}

/** etcd would start the restored database with the old log. */
export function staleWalNotes({ targets }: PlanInput): string[] {
  const walDir = targets.find(({ staleWalDir }) => staleWalDir !== undefined)?.staleWalDir;
  return walDir === undefined ? [] : [`remove the wal-dir setting: ${walDir} has the old WAL, and the new one is in the data directory`];
}

/** Such a member was not named by the operator. etcd starts it under the name and peer URL of any manifest, as after etcdutl. */
function hasDefaultIdentity({ name, peerUrls }: MemberSettings): boolean {
  return name === DEFAULT_NAME && peerUrls.join(',') === DEFAULT_PEER_URL;
}

export function isInContainer({ targets }: PlanInput): boolean {
  return targets.some(({ inside }) => inside !== undefined);
}

/**
 * The listen URLs are left out: they are either correct in the existing manifest or specific to the host. etcd ignores the
 * `initial-cluster*` settings once it has data.
 */
const IN_MANIFEST = /^(?:name|data-dir|wal-dir|initial-advertise-peer-urls)$/u;
const DIRECTORY_SETTINGS = /^(?:data-dir|wal-dir)$/u;
const MANIFEST_REASON =
  'from a different directory, etcd would serve the old data or an empty database. The --initial-cluster settings can stay as they are: etcd ignores them once it has data';

export function manifestLine([name, value]: Pair): string {
  const flag = `--${name}=${value}`;
  return `- ${/^[\w=:,./@%+-]+$/u.test(flag) ? flag : quote(flag)}`;
}

export function pairsOf({ flags }: MemberSettings): Pair[] {
  return flags.map((flag) => [flag.slice(2, flag.indexOf('=')), flag.slice(flag.indexOf('=') + 1)]);
}
