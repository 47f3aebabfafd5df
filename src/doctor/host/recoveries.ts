/** Looks for an unfinished recovery: in its journal, or, without root, in what it leaves on the host. */
import { dirname } from 'node:path';
import { stampText } from '../../data-dir/moved-away.ts';
import { probePort } from '../../etcd/cluster/address-probes.ts';
import { findForgottenPolicy } from '../../platform/attempts/container-holds.ts';
import { hasBegun, type OpenJournal, resumeCommandOf, undoCommandOf } from '../../platform/attempts/journals.ts';
import { listNames } from '../../platform/instances/files.ts';
import type { EtcdInstance } from '../../platform/instances/types.ts';
import { HELD, MANIFESTS } from '../../platform/static-pods.ts';
import type { Step } from '../../step.ts';
import { memberText } from '../../util/names.ts';
import { command } from '../../util/quote.ts';
import type { Finding } from '../types.ts';

export async function findInJournal(journal: OpenJournal): Promise<Finding | undefined> {
  return hasChangedHost(journal, (await findHold(journal.member)) !== undefined) ? unfinishedFinding(journal) : undefined;
}

/** @param path the journal or its directory, which this user cannot read */
export async function findTrace(instance: EtcdInstance, path: string, signal: AbortSignal): Promise<Finding | undefined> {
  const hold = await findHold(instance);
  const trace = hold === undefined ? await findPrivatePort(instance, signal) : `${hold} keeps it stopped`;
  return trace === undefined ? undefined : tracedFinding(instance.effective.name, trace, path);
}

/** A repair has no journal. If an operator starts its container, only the restart policy still shows the interruption. */
export async function findSuspendedPolicy({ platform, unit, label, effective }: EtcdInstance, root = '/'): Promise<Finding | undefined> {
  if (platform !== 'docker' || unit === undefined) return undefined;
  const policy = await findForgottenPolicy(unit, root);
  if (policy === undefined) return undefined;
  return {
    code: 'recovery-unfinished',
    subject: effective.name,
    measured: `an interrupted \`recover\` has left the restart policy of ${label} suspended, so a reboot starts no etcd`,
    remedy: 'Restore the restart policy of the container.',
    steps: [{ title: 'restore the restart policy', commands: [command('docker', 'update', '--restart', policy, unit)] }],
  };
}

/** Returns the file with which etcd-warden keeps etcd or its control plane stopped. Every user can see it. */
export async function findHold({ platform, unit }: { readonly platform: string; readonly unit?: string }): Promise<string | undefined> {
  if (platform !== 'kubeadm' && platform !== 'systemd') return undefined;
  const directory = platform === 'kubeadm' ? dirname(MANIFESTS) : `/etc/systemd/system/${unit}.service.d`;
  const name = (await listNames(directory)).find((each) => each.endsWith(HELD) || each === 'etcd-warden-recover.conf');
  return name && `${directory}/${name}`;
}

/** `recover` verifies a new member on one loopback port. Nothing listens at the advertised address then, not even a proxy. */
async function findPrivatePort({ label, effective }: EtcdInstance, signal: AbortSignal): Promise<string | undefined> {
  const [listen = '', ...others] = effective.listenClientUrls;
  const advertised = effective.clientUrls.filter((url) => /^https?:/.test(url));
  const port = /^https?:\/\/(?:127\.0\.0\.1|\[::1\])(:\d+)$/.exec(listen)?.[1];
  if (port === undefined || others.length > 0 || advertised.length === 0 || advertised.some((url) => url.endsWith(port))) return undefined;
  const states = await Promise.all(advertised.map((url) => probePort(url, signal)));
  return states.includes('open') ? undefined : `${label} listens only on the private address ${listen}`;
}

const UNDO = 'etcd-warden recover --undo';

/**
 * A run that has changed nothing need not be finished.
 * @param isHeld etcd or its clients are kept stopped. The journal lacks that step if the run ended within it
 */
export function hasChangedHost(journal: OpenJournal, isHeld: boolean): boolean {
  return isHeld || hasBegun(journal);
}

export function unfinishedFinding(journal: OpenJournal): Finding {
  const { member, state, done, stamp, isLocked } = journal;
  const what = `${state === 'undoing' ? 'the undo of ' : ''}the recovery of ${memberText(member.name)}`;
  const position = done.length === 0 ? 'in its first step' : `after the step ${done.at(-1)}`;
  return {
    code: 'recovery-unfinished',
    subject: member.name,
    measured: `${what} from ${stampText(stamp)} ${isLocked ? `is in progress, ${position}` : `was interrupted ${position}`}`,
    steps: isLocked ? [{ title: 'wait until `etcd-warden recover` ends on this host', commands: [], decision: true }] : waysOut(journal),
  };
}

function waysOut(journal: OpenJournal): Step[] {
  const undo = undoCommandOf(journal);
  const answer = 'what is left to do, then a question';
  if (journal.state === 'undoing') return [{ title: 'finish the undo', commands: [undo], answer }];
  return [
    { title: 'continue the recovery', commands: [resumeCommandOf(journal)], answer },
    { title: 'or take it back, which restores the old data and settings', commands: [undo], decision: true },
  ];
}

/**
 * For a user who may not read the journal.
 * @param trace what the recovery has left on this host, as a sentence
 */
function tracedFinding(name: string | undefined, trace: string, path: string): Finding {
  return {
    code: 'recovery-unfinished',
    subject: name,
    measured: `a recovery is unfinished or in progress: ${trace}`,
    evidence: [`this user cannot read its journal in ${path}`],
    steps: [
      {
        title: 'as root, run the same `etcd-warden recover` command again. `doctor` prints it',
        commands: ['sudo etcd-warden doctor'],
        decision: true,
      },
      { title: 'or take it back, which restores the old data and settings', commands: [`sudo ${UNDO}`], decision: true },
    ],
  };
}
