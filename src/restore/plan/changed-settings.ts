/** Lists only the settings that this host's etcd must change to start a restored member. Pure. */
import { type Setting, settingOf, type UsedSettings, variableOf } from '../../platform/settings.ts';
import { heldPathOf } from '../../platform/static-pods.ts';
import type { Step } from '../../step.ts';
import { and } from '../../util/script.ts';
import {
  containerVolumeNotes,
  FORMS,
  isInContainer,
  manifestLine,
  manifestPairsOf,
  newHostPairsOf,
  type Pair,
  pairsOf,
  servicePairsOf,
  staleWalNotes,
  volumeSteps,
} from './configure.ts';
import { keepsUnseenSettings } from './docker.ts';
import type { MemberSettings, PlanInput } from './types.ts';

/** If an advertised URL stays, so does its listen URL, which may be wider. */
const ADVERTISED_AS: Readonly<Record<string, string>> = {
  'listen-peer-urls': 'initial-advertise-peer-urls',
  'listen-client-urls': 'advertise-client-urls',
};

export function settingsToChange(input: PlanInput, members: readonly MemberSettings[]): Step[] {
  const hasFlagsInStart = input.platform === 'plain' && !isInContainer(input);
  const changes =
    hasFlagsInStart || keepsUnseenSettings(input) ? [] : members.flatMap((member) => changesFor(input, member, members.length > 1));
  const removals = staleWalNotes(input).map((note) => ({ title: `In etcd's settings, ${note}`, commands: [] }));
  return [...removals, ...changes];
}

function changesFor(input: PlanInput, member: MemberSettings, isOneOfSeveral: boolean): Step[] {
  const current = input.host?.nextSettings?.[member.name];
  const owner = isOneOfSeveral ? ` for member ${member.name}` : '';
  return input.platform === 'kubeadm' ? manifestChanges(input, member, current, owner) : serviceChanges(input, member, current, owner);
}

function serviceChanges(input: PlanInput, member: MemberSettings, current: UsedSettings | undefined, owner: string): Step[] {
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
function newHostNotes(input: PlanInput, member: MemberSettings): string[] {
  const settings = newHostPairsOf(input, member).map(FORMS[input.form ?? 'flag']);
  return settings.length === 0 ? [] : [`only a new or reinstalled host needs ${settings.join(' and ')}`];
}

function manifestChanges(input: PlanInput, member: MemberSettings, current: UsedSettings | undefined, owner: string): Step[] {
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

/** Without this, `kubeadm upgrade` points the volume back to the old directory. */
export function kubeadmConfigReminders(input: PlanInput, members: readonly MemberSettings[]): Step[] {
  const moved = input.platform === 'kubeadm' ? members.filter((member) => volumeSteps(input, [member]).length > 0) : [];
  return moved.map(({ dataDir }) => ({
    title: `Set etcd.local.dataDir to ${dataDir} in the ConfigMap kubeadm-config, or \`kubeadm upgrade\` starts etcd on the old data`,
    commands: [],
  }));
}
