/** Builds the steps that list the settings with which the restored members must start. Settings that all members share are printed once. */
import { areLocal } from '../../etcd/cluster/peer-urls.ts';
import { type Setting, settingOf, type UsedSettings, variableOf } from '../../platform/settings.ts';
import { changeHostPath, heldPathOf } from '../../platform/static-pods.ts';
import type { Step } from '../../step.ts';
import { hostOf } from '../../util/net/host.ts';
import { assignment, quote } from '../../util/quote.ts';
import { and } from '../../util/script.ts';
import { DEFAULT_NAME, DEFAULT_PEER_URL } from '../build/targets.ts';
import { keepsUnseenSettings } from './docker.ts';
import { listenUrls } from './members.ts';
import { EACH_MEMBER_HOST, step, whereOf } from './step.ts';
import type { MemberPlan, PlanInput, PlanStep } from './types.ts';

type Pair = readonly [name: string, value: string];

const FORMS: Readonly<Record<NonNullable<PlanInput['form']>, (setting: Pair) => string>> = {
  flag: ([name, value]) => quote(`--${name}=${value}`),
  variable: ([name, value]) => assignment(variableOf(name), value),
  file: ([name, value]) => `${name}: ${JSON.stringify(value)}`,
};

const COMMON = {
  name: 'configure',
  title: 'check that etcd starts with these settings',
  why: 'etcd reads the initial-* settings only if it does not find the restored data directory. In that case, with `existing` it copies the data from the other members or fails to start. With `new` it would serve an empty database without any error',
} as const;

export function configureSteps(input: PlanInput, members: readonly MemberPlan[]): PlanStep[] {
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
  readonly pairsOf: (member: MemberPlan) => Pair[];
  readonly newHostPairsOf?: (member: MemberPlan) => Pair[];
  readonly write: (setting: Pair) => string;
}

function settingsSteps(members: readonly MemberPlan[], { why, commands, notes, heading, ...form }: SettingsForm): PlanStep[] {
  const common = { ...COMMON, why };
  const all = members.map((member) => ({ member, pairs: form.pairsOf(member) }));
  const lines = (title: string, pairs: readonly Pair[]): string => [title, ...pairs.map(form.write)].join('\n');
  const newHostNotes = (member: MemberPlan): string[] => {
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
function servicePairsOf({ targets }: PlanInput, member: MemberPlan): Pair[] {
  const { listenClientUrls, formerListenClientUrls } = targets.find((each) => each.member === member.name) ?? {};
  if (formerListenClientUrls !== undefined) return pairsOf(member);
  const unknown = listenClientUrls === undefined ? ['listen-peer-urls', 'listen-client-urls'] : ['listen-peer-urls'];
  return pairsOf(member).filter(([name]) => !unknown.includes(name));
}

/** Returns the listen URLs that {@link servicePairsOf} leaves out, for a host on which etcd still listens only on localhost. */
function newHostPairsOf(input: PlanInput, member: MemberPlan): Pair[] {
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
export function keptListenerNotes({ targets }: PlanInput, { name }: MemberPlan): string[] {
  const { clientUrls, listenClientUrls } = targets.find(({ member }) => member === name) ?? {};
  const hadUnknownListeners = clientUrls !== undefined && listenClientUrls === undefined;
  return hadUnknownListeners ? ['if it had other listen URLs, such as one on 127.0.0.1, keep those in place of these'] : [];
}

function containerVolumeNotes({ platform, targets }: PlanInput): string[] {
  const moved = platform === 'docker' ? targets.find(({ movedFrom }) => movedFrom !== undefined) : undefined;
  if (moved === undefined) return [];
  return [`the volume at ${(moved.inside ?? moved).dataDir} in the container must be ${moved.dataDir}, instead of ${moved.movedFrom}`];
}

function manifestPairsOf(member: MemberPlan): Pair[] {
  const shown = hasDefaultIdentity(member) ? DIRECTORY_SETTINGS : IN_MANIFEST;
  return pairsOf(member).filter(([name]) => shown.test(name));
}

/** Without this, `kubeadm upgrade` points the volume back to the old directory. */
export function kubeadmConfigReminders(input: PlanInput, members: readonly MemberPlan[]): Step[] {
  const moved = input.platform === 'kubeadm' ? members.filter((member) => volumeSteps(input, [member]).length > 0) : [];
  return moved.map(({ dataDir }) => ({
    title: `Set etcd.local.dataDir to ${dataDir} in the ConfigMap kubeadm-config, or \`kubeadm upgrade\` starts etcd on the old data`,
    commands: [],
  }));
}

function manifestSettingsOf(input: PlanInput, members: readonly MemberPlan[]): SettingsForm {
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
function volumeSteps({ targets, unit = 'etcd' }: PlanInput, members: readonly MemberPlan[]): PlanStep[] {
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
function staleWalNotes({ targets }: PlanInput): string[] {
  const walDir = targets.find(({ staleWalDir }) => staleWalDir !== undefined)?.staleWalDir;
  return walDir === undefined ? [] : [`remove the wal-dir setting: ${walDir} has the old WAL, and the new one is in the data directory`];
}

/** Such a member was not named by the operator. etcd starts it under the name and peer URL of any manifest, as after etcdutl. */
function hasDefaultIdentity({ name, peerUrls }: MemberPlan): boolean {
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

function manifestLine([name, value]: Pair): string {
  const flag = `--${name}=${value}`;
  return `- ${/^[\w=:,./@%+-]+$/u.test(flag) ? flag : quote(flag)}`;
}

function pairsOf({ flags }: MemberPlan): Pair[] {
  return flags.map((flag) => [flag.slice(2, flag.indexOf('=')), flag.slice(flag.indexOf('=') + 1)]);
}

// Lists only the settings that this host's etcd must change to start a restored member. Pure.

/** If an advertised URL stays, so does its listen URL, which may be wider. */
const ADVERTISED_AS: Readonly<Record<string, string>> = {
  'listen-peer-urls': 'initial-advertise-peer-urls',
  'listen-client-urls': 'advertise-client-urls',
};

export function settingsToChange(input: PlanInput, members: readonly MemberPlan[]): Step[] {
  const hasFlagsInStart = input.platform === 'plain' && !isInContainer(input);
  const changes =
    hasFlagsInStart || keepsUnseenSettings(input) ? [] : members.flatMap((member) => changesFor(input, member, members.length > 1));
  const removals = staleWalNotes(input).map((note) => ({ title: `In etcd's settings, ${note}`, commands: [] }));
  return [...removals, ...changes];
}

function changesFor(input: PlanInput, member: MemberPlan, isOneOfSeveral: boolean): Step[] {
  const current = input.host?.nextSettings?.[member.name];
  const owner = isOneOfSeveral ? ` for member ${member.name}` : '';
  return input.platform === 'kubeadm' ? manifestChanges(input, member, current, owner) : serviceChanges(input, member, current, owner);
}

function serviceChanges(input: PlanInput, member: MemberPlan, current: UsedSettings | undefined, owner: string): Step[] {
  const { platform, settings: file, form = 'flag' } = input;
  const volumes = containerVolumeNotes(input).map((note) => ({ title: `Change the container: ${note}`, commands: [] }));
  const pairs = current === undefined ? servicePairsOf(input, member) : pairsOf(member);
  // With `existing`, etcd never reads the token.
  const wanted = pairs.filter(([name]) => name !== 'initial-cluster-token');
  const changed = differing(wanted, current);
  if (changed.length === 0) return volumes;

  const isInUnit = platform === 'systemd' && file === undefined;
  const location = file ?? (isInUnit ? "etcd's unit" : "etcd's container");
  const setThem = {
    title: `Set these${owner} in ${location}, and keep its other settings`,
    commands: changed.map(FORMS[form]),
    notes: [...conflictNotes(changed, form, current), ...(current === undefined ? newHostNotes(input, member) : [])],
  };
  return [...volumes, setThem, ...(isInUnit ? [{ title: 'Reload the unit', commands: ['systemctl daemon-reload'] }] : [])];
}

/** The settings are in the sentence, because the result of a restore must fit one screen. */
function newHostNotes(input: PlanInput, member: MemberPlan): string[] {
  const settings = newHostPairsOf(input, member).map(FORMS[input.form ?? 'flag']);
  return settings.length === 0 ? [] : [`only a new or reinstalled host needs ${settings.join(' and ')}`];
}

function manifestChanges(input: PlanInput, member: MemberPlan, current: UsedSettings | undefined, owner: string): Step[] {
  const { unit = 'etcd', host, targets } = input;
  const volumes = volumeSteps(input, [member]).map(({ commands }) => ({
    title: "Point etcd's volume to the new directory; if nothing is printed, edit it",
    commands: [and(...commands)],
  }));
  const changed = differing(manifestPairsOf(member), current);
  const target = targets.find((each) => each.member === member.name);
  const isInPlace = target?.movedFrom === undefined && !changed.some(([name]) => name === 'data-dir');
  const isVolumeRight = volumes.length > 0 || isInPlace;
  if (changed.length === 0 && isVolumeRight) return volumes;

  const manifest = host?.isManifestMissing === true ? "etcd's manifest" : heldPathOf(unit);
  const paths = target?.inside === undefined ? 'hostPath and the mountPath' : 'hostPath';
  const setThem = {
    title: `Set these${owner} in ${manifest}, once each`,
    commands: changed.map(manifestLine),
    notes: isVolumeRight ? [] : [`the ${paths} of the data volume must be ${member.dataDir}`],
  };
  return [...volumes, setThem];
}

/** @param current undefined if the settings are unknown */
function differing(wanted: readonly Pair[], current: UsedSettings | undefined): readonly Pair[] {
  if (current === undefined) return wanted;
  const sorted = (list: string | undefined): string | undefined => list?.split(',').toSorted().join(',');
  const same = new Set(wanted.filter(([name, value]) => sorted(settingOf(current, name)) === sorted(value)).map(([name]) => name));
  return wanted.filter(([name]) => !same.has(ADVERTISED_AS[name] ?? name));
}

/** etcd rejects a setting that it gets both as a flag and as an environment variable. */
function conflictNotes(changed: readonly Pair[], form: Setting['source'], current: UsedSettings | undefined): string[] {
  if (form === 'file') return [];
  if (current === undefined) return ['etcd rejects a setting that is both a flag and a variable'];
  const inOtherForm = current.settings.filter(({ name, source }) => source !== form && changed.some(([each]) => each === name));
  const names = new Set(inOtherForm.map(({ name, source }) => (source === 'flag' ? `--${name}` : variableOf(name))));
  return names.size === 0 ? [] : [`also remove ${[...names].join(', ')}: etcd rejects a setting that it gets twice`];
}
