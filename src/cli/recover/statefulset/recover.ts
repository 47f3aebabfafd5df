/** Implements `recover --statefulset`: chooses between a resume, a repair, a rebuild and an undo. */
import { usageError } from '../../../errors.ts';
import { progressOf } from '../../../recover/decide/pods.ts';
import { unfinishedRefusal } from '../../../recover/decide/progress.ts';
import { Refusal } from '../../../recover/decide/refusal.ts';
import type { CommandResult } from '../../command.ts';
import { firstGiven } from '../../options.ts';
import { healthyResult, namedSourceOf } from '../call.ts';
import type { RecoverInvocation } from '../flags.ts';
import { decideAcross, examinePods } from './examine.ts';
import { rebuild, resume } from './rebuild.ts';
import { repairPod } from './repair.ts';
import { subjectOf } from './screen.ts';
import { type Session, withSession } from './session.ts';
import { undo } from './undo.ts';

const HOST_OPTIONS = [
  'join',
  'survivor',
  'manifest',
  'fromWalDir',
  'etcd',
  'etcdutl',
  'newCa',
  'nodeName',
  'apiserverAdvertiseAddress',
  'criSocket',
] as const;

export async function recoverStatefulSet(invocation: RecoverInvocation): Promise<CommandResult> {
  const misplaced = firstGiven(invocation.options, HOST_OPTIONS);
  if (misplaced !== undefined) throw usageError(`--statefulset does not work with ${misplaced}`, 'one run recovers all pods');
  return withSession(invocation, (session) => (invocation.options.undo === true ? undo(session) : recover(session)));
}

async function recover(session: Session): Promise<CommandResult> {
  const { journal, invocation } = session;
  const named = namedSourceOf(invocation);
  if (journal?.state === 'undoing') throw new Refusal('unfinished', 'an undo has not finished', 'run `etcd-warden recover --undo` again');
  const pods = await examinePods(session);
  // A run that has not touched a volume binds no later one.
  if (journal?.state === 'running' && journal.successor !== undefined) {
    const isSame = named === journal.rebuild.named;
    const progress = progressOf(journal, pods);
    if (progress instanceof Refusal) throw progress;
    // The steps after the start need no source, so a plain `recover` finishes them too.
    if (progress === 'intact' && (isSame || (journal.mayHaveServed === true && named === ''))) return resume(session, journal, pods);
    if (journal.mayHaveServed !== true) throw unfinishedRefusal({ ...journal, mode: 'rebuild' }, 'a different recovery has not finished');
  }
  const decided = await decideAcross(session, pods);
  const { pod, decision } = decided;
  if (decision.action === 'rebuild') return rebuild(session, pods, decided, decision);
  if (journal?.state === 'running' && (journal.paused.length > 0 || journal.retention !== undefined))
    throw new Refusal(
      'unfinished',
      'the cluster has a quorum, and an unfinished `recover` has changed settings',
      'run `etcd-warden recover --undo`',
    );
  if (decision.action === 'repair') return repairPod(session, pods, pod, decision);
  const scope = invocation.options.member === undefined ? '' : ` in ${pod.name}`;
  return healthyResult(subjectOf(session, decision.cluster, pod), `nothing is broken${scope}: cluster ${decision.clusterId} has a quorum`, [
    ...decision.warnings,
    ...decision.broken.map((name) => `${name} does not work`),
    'to go back in time, name the source: a backup ID, --latest or --at',
  ]);
}
