/** Warns of settings that do no harm until etcd restarts. Pure. */
import { isAbsolute } from 'node:path';
import { describeCopies, moveCopiesStep } from '../../platform/instances/pods.ts';
import type { EtcdInstance } from '../../platform/instances/types.ts';
import { PLATFORM_TABLE } from '../../platform/platform-table.ts';
import { configFileOf, isSet, settingOf } from '../../platform/settings.ts';
import type { Step } from '../../step.ts';
import type { LocalMembers } from '../local-members.ts';
import type { Finding } from '../types.ts';

export function restartHazards({ members }: Pick<LocalMembers, 'members'>): Finding[] {
  return members.flatMap(({ name, instance }): Finding[] => {
    const { conflict, next, effective, platform } = instance;
    // RKE2 and k3s rewrite etcd's settings at each start, and `--cluster-reset` leaves the flag there until then.
    const isRegenerated = PLATFORM_TABLE[platform].rancher !== undefined;
    const isForced = !isRegenerated && isSet(next?.complete === true ? next : effective, 'force-new-cluster');
    return [
      ...copyFindings(name, instance),
      ...(isForced ? [forcedFinding(name, instance)] : []),
      ...(conflict === undefined ? [] : [movedFinding(name, conflict)]),
      ...relativeFindings(name, instance),
    ];
  });
}

/** Puts what must be fixed first before steps that restart members. */
export function withPrecautions(steps: readonly Step[], hazards: readonly Finding[]): Step[] {
  return steps.length === 0 ? [] : [...hazards.flatMap((hazard) => hazard.steps ?? []), ...steps];
}

function copyFindings(name: string, { manifest, manifestCopies }: EtcdInstance): Finding[] {
  if (manifest === undefined || manifestCopies === undefined) return [];
  const step = { ...moveCopiesStep({ manifest, copies: manifestCopies }), where: name };
  return [{ code: 'manifest-copy', subject: name, measured: describeCopies(manifest, manifestCopies), steps: [step] }];
}

function movedFinding(name: string, measured: string): Finding {
  const step = { title: 'correct the data directory in the settings, before etcd restarts', where: name, commands: [], decision: true };
  return { code: 'data-dir-changes', subject: name, measured, steps: [step] };
}

/** A unit, a pod and a container define the working directory. For any other process, it is wherever the operator happens to be. */
function relativeFindings(name: string, { next, effective, label }: EtcdInstance): Finding[] {
  const { complete, dataDir, walDir, inside } = effective;
  const isInContainer = inside?.dataDir !== dataDir;
  if (next !== undefined || !complete || dataDir === undefined || isInContainer) return [];
  const relative = [
    { flag: 'data-dir', path: dataDir },
    { flag: 'wal-dir', path: walDir },
  ].filter(({ flag, path }) => path !== undefined && !isAbsolute(settingOf(effective, flag) ?? ''));
  if (relative.length === 0) return [];
  const flags = relative.map(({ flag }) => `--${flag}`).join(' and ');
  const step = { title: `give etcd an absolute ${flags} at its next start`, where: name, commands: [], decision: true };
  const measured = `${label} finds ${relative.map(({ path }) => path).join(' and ')} only relative to its working directory`;
  return [{ code: 'data-dir-relative', subject: name, measured, steps: [step] }];
}

function forcedFinding(name: string, { label, next, effective, files = [], manifest, platform, unit }: EtcdInstance): Finding {
  const paths = files.filter(({ text }) => /force.new.cluster/i.test(text)).map(({ path }) => path.replace(/^\/?/, '/'));
  const definition = next === undefined ? `the command that started ${label}` : label;
  const source = paths.join(' and ') || (configFileOf((next ?? effective).settings) ?? manifest ?? definition);
  const { change, changeWaits } = PLATFORM_TABLE[platform];
  const restart = changeWaits && change?.([{ flag: 'force-new-cluster', value: '' }], { platform, unit });
  const step = {
    title: `remove force-new-cluster from ${source}, before etcd restarts for any reason`,
    where: name,
    commands: platform === 'systemd' ? ['systemctl daemon-reload  # after the edit; etcd needs no restart'] : [],
    notes: [
      ...(manifest === undefined ? [] : ['the kubelet then restarts etcd once, without the flag']),
      ...(restart === undefined ? [] : [['or remove it and restart etcd with:', ...restart].join('\n')]),
    ],
    decision: true,
  };
  return { code: 'force-new-cluster-set', subject: name, measured: `force-new-cluster is set in ${source}`, steps: [step] };
}
