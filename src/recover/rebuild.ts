/** The steps that turn this host into a new cluster of one member. */
import { refused, WardenError } from '../errors.ts';
import { hex } from '../etcd/ids.ts';
import type { RestoreRecord } from '../format/types.ts';
import type { LossAccount } from '../restore/loss/account/types.ts';
import type { StepNote } from '../member/procedure.ts';
import { readAttempts } from '../platform/attempts/read.ts';
import { readIdentity } from '../platform/instances/list.ts';
import { checkRestored } from '../restore/check/check.ts';
import { patroniLinesOf } from '../restore/build/database/omitted-keys.ts';
import { newCluster, parseInitialCluster } from '../restore/build/identity.ts';
import { lossSentences } from '../restore/from-member/reconstruction.ts';
import { performRestore } from '../restore/perform.ts';
import { prepareRestore } from '../restore/prepare/prepare.ts';
import { pushAll } from '../util/values.ts';
import { count } from '../util/words.ts';
import { configuredQuotaOf } from '../platform/quota-setting.ts';
import type { RestoredCheck } from '../restore/check/types.ts';
import { accessAt, type MemberAccess, type RecoverContext } from './context.ts';
import type { ControlPlaneOptions } from './control-plane.ts';
import { INSTALL_STEP, REGISTER_STEP } from './kubeadm/steps.ts';
import { rebuildOrder } from './decide/order.ts';
import { recordedIn } from './decide/progress.ts';
import { listOldData, type MovedData, putOldDataBack } from './host/old-data.ts';
import { findPrivateBinary, withPrivateEtcd } from './host/private-etcd.ts';
import {
  alone,
  configure,
  enterPrivateAddress,
  leavePrivateAddress,
  serviceOf,
  START_TIMEOUT_MS,
  startAndWait,
  stopIfRestarted,
} from './host/service.ts';
import type { LocalMember } from './host/types.ts';
import { type Rebuild, type RebuildJournal, saveJournal } from './journal.ts';
import { makeRoom } from './room.ts';
import { fixedOptionsOf, type SourceRequest } from './source.ts';
import { type RecoveryStep, stepsOf } from './run/runner.ts';
import { hostWorkOf } from './steps.ts';
import { backUpSuccessor } from './succession/first-backup.ts';
import { recordSuccession } from './succession/in-etcd.ts';
import { publishSuccessions } from './succession/in-stores.ts';
import { startWithoutRival, stopBesideRival, waitForOthers } from './waiting.ts';
import { countOwnKeys, listApiServers } from './writes.ts';
import { memberText } from '../util/names.ts';
import type { RecoveryStepName } from './decide/types.ts';

export interface RebuildRequest extends SourceRequest {
  /** The flags that a command on another host needs. */
  readonly flags: readonly string[];
  /** Set if this host needs a new control plane. */
  readonly controlPlane?: ControlPlaneOptions | undefined;
}

export function rebuildSteps(
  member: LocalMember,
  rebuild: Omit<Rebuild, 'lost'>,
  request: RebuildRequest,
  done: readonly RecoveryStepName[],
): RecoveryStep<RebuildJournal>[] {
  const { running } = rebuild;
  const { flags } = request;
  return stepsOf(
    rebuildOrder(member, rebuild),
    {
      ...hostWorkOf(member),
      'stop-others': {
        title:
          running.length > 0
            ? `print the commands that stop ${running.join(', ')}, and wait for that`
            : 'check that no other member has started',
        async run(journal: RebuildJournal, context) {
          const names = await waitForOthers(journal, { flags, running }, context);
          return names.length === 0 ? [] : [`${names.join(', ')} stopped`];
        },
      },
      'control-plane': INSTALL_STEP,
      restore: {
        title: `build a cluster of one member in ${member.dataDir}${member.hasData ? '; keep the old data' : ''}`,
        run: (journal, context) => build(journal, request, context),
      },
      configure: {
        title: `set initial-cluster to ${memberText(member.name)} alone, and initial-cluster-state to existing`,
        async run(journal, { signal }) {
          const paths = await configure(journal, alone(member), signal);
          return paths.length === 0 ? [] : [`corrected the settings of ${member.label}`];
        },
      },
      check: {
        title: rebuild.verifiesInPlace === true ? 'verify its data' : 'start etcd on a private client address, and verify its data',
        run: (journal, context) => check(journal, request, context),
      },
      'start-etcd': {
        title: `check that no other host recovers this cluster, and ${member.platform === 'plain' ? 'ask you to start' : 'start'} ${member.label}`,
        async run(journal, context) {
          if (journal.claimSerial === undefined) await stopEarlyStart(journal, context);
          await startWithoutRival(journal, flags, context);
          return [`etcd listens at ${member.clientUrl}`];
        },
      },
      record: {
        title: 'record in etcd that the new cluster supersedes the old one',
        async run(journal, context) {
          // A unit that is not enabled does not start after a power cut.
          await startWithoutRival(journal, flags, context);
          return recordSuccession(journal, accessAt(context, member.localUrl), context);
        },
      },
      'register-node': REGISTER_STEP,
      publish: { title: 'record that in the stores too', run: publishSuccessions },
      backup: { title: 'take a backup', run: (journal, context) => backUpSuccessor(journal, [member.localUrl], context) },
    },
    done,
  );
}

async function build(journal: RebuildJournal, request: SourceRequest, context: RecoverContext): Promise<StepNote[]> {
  const { loss } = journal;
  if (loss === undefined) throw new TypeError('no data is moved aside without an account');
  await stopEarlyStart(journal, context);
  journal.successor = successorOf(alone(journal.member), journal.rebuild);
  await saveJournal(journal);
  const { record, notes } = await buildMember({ ...journal, loss }, request, context);
  journal.restoreRecord = record;
  return notes;
}

export function successorOf(initialCluster: string, { token }: Pick<Rebuild, 'token'>): string {
  return hex(newCluster(parseInitialCluster(initialCluster), token).clusterId);
}

/** Builds the data directory from the confirmed source, unless an earlier run has. etcd must be stopped. */
export async function buildMember(
  journal: MovedData & Pick<RebuildJournal, 'member' | 'rebuild'> & { readonly loss: LossAccount },
  request: SourceRequest,
  context: RecoverContext,
): Promise<{ readonly record: RestoreRecord; readonly notes: StepNote[] }> {
  const { member, rebuild } = journal;
  const warnings: string[] = [];
  let record: RestoreRecord;
  let leftOutKeys = 0;
  let patroniLines: string[] = [];
  const { current } = await readAttempts(member);
  if (current?.record !== undefined && current.clusterId === journal.successor) {
    record = current.record;
  } else {
    // A killed run may have moved the source aside already.
    await putOldDataBack(journal);
    const prepared = await prepareRestore(fixedOptionsOf(member, rebuild, request), context.inputs, context);
    try {
      const { source } = rebuild;
      const { survivor, request: built } = prepared;
      if (source.kind === 'file' && source.identity !== undefined && built.source.identity !== source.identity)
        throw refused(`${source.path} has changed since the recovery started`, 'put that file back, or run `etcd-warden recover --undo`');
      const performed = await performRestore(prepared, { stores: [], isRecovery: true }, context);
      record = performed.built.record;
      leftOutKeys = performed.built.database.leftOutKeys ?? 0;
      patroniLines = patroniLinesOf(performed.built.database);
      pushAll(warnings, [...performed.warnings, ...lossSentences(survivor?.reconstruction)]);
    } finally {
      await prepared.close();
    }
  }
  const { revision, keyCount } = record;
  const kept = await listOldData(journal);
  const notes = [
    `built cluster ${journal.successor} at revision ${revision}, with ${count(keyCount, 'key')}`,
    ...(leftOutKeys === 0 ? [] : [`left out ${count(leftOutKeys, 'key')}`]),
    ...patroniLines,
    ...(kept.length === 0 ? [] : [`the old data is in ${kept.join(' and ')}`]),
    ...warnings.map((warning) => ({ warning })),
  ];
  return { record, notes };
}

async function check(journal: RebuildJournal, { applier, flags }: RebuildRequest, context: RecoverContext): Promise<StepNote[]> {
  const { member, rebuild } = journal;
  if (member.operated === undefined) return checkInService(journal, context);
  if (rebuild.verifiesInPlace === true) {
    // A power cut may have stopped it again.
    await startWithoutRival(journal, flags, context);
    const notes = await verify(journal, accessAt(context, member.localUrl), context);
    // Until it had its record, another recovery could take it for an unrelated cluster.
    await stopBesideRival(journal, context);
    return notes;
  }
  const binary = await findPrivateBinary(applier.etcd, rebuild.etcdVersion, context.signal);
  if (binary === undefined)
    throw refused(`this host no longer has an etcd ${rebuild.etcdVersion} binary that could verify the data`, 'name one with --etcd');
  await stopEarlyStart(journal, context);
  return withPrivateEtcd(member, binary, context.signal, (access) => verify(journal, access, context));
}

/** If etcd was started on the new data, clients may have written to it. */
async function stopEarlyStart(journal: RebuildJournal, context: RecoverContext): Promise<void> {
  const { member, successor } = journal;
  if (member.operated === undefined || !(await serviceOf(member).isStarted(context.signal))) return;
  if (successor !== undefined && (await readIdentity(member))?.clusterId === successor) {
    journal.mayHaveServed = true;
    await saveJournal(journal);
  }
  await stopIfRestarted(member, context);
}

/** Moves the unit or static pod to a private address for the check. */
async function checkInService(journal: RebuildJournal, context: RecoverContext): Promise<StepNote[]> {
  const { member } = journal;
  const { signal } = context;
  const service = serviceOf(member);
  // After a kill, etcd may be running at an earlier private address.
  if (await service.isStarted(signal)) await service.stop(signal);
  const access = await enterPrivateAddress(journal, context);
  try {
    await startAndWait(member, access.endpoints[0], context);
    return await verify(journal, access, context);
  } finally {
    // After a signal, the next run does this.
    if (!signal.aborted) await service.stop(signal).then(() => leavePrivateAddress(journal, signal));
  }
}

/** Verifies the running member, and prepares it for its clients. */
async function verify(journal: RebuildJournal, access: MemberAccess, context: RecoverContext): Promise<StepNote[]> {
  const { member, rebuild } = journal;
  const { signal, progress, cluster } = context;
  const compareRecord = recordedIn(journal, 'restoreRecord');
  const result = await checkRestored({
    compareRecord,
    access,
    keyPrefix: cluster.keyPrefix,
    signal,
    progress,
    timeoutMs: START_TIMEOUT_MS,
  });
  const verdict = verdictOf(result, rebuild, journal.mayHaveServed === true ? 'keep clients away' : 'no client has seen it');
  journal.ownKeyCount ??= await countOwnKeys(access, context);
  journal.apiServers ??= await listApiServers(access, signal);
  const quota = configuredQuotaOf(await serviceOf(member).readLaunch(signal));
  const freed = await makeRoom(access, { quota, isBumped: rebuild.bump !== undefined }, context);
  // Other hosts must recognize it as a successor from the moment that it serves clients.
  await recordSuccession(journal, access, context);
  return [verdict, ...freed];
}

/** @throws WardenError unless etcd serves the data that was built */
export function verdictOf({ outcome, reasons }: RestoredCheck, { source }: Rebuild, hint: string): StepNote {
  // The hash of data from a damaged disk was computed here, so it confirms only the copy.
  const isUnverified = source.valueCheck !== undefined || (source.kind === 'disk' && source.reconstruction !== undefined);
  const checked = isUnverified ? 'etcd has the data that was built' : 'verified the data';
  if (outcome === 'restored') return checked;
  // Leases expire without any client, and some releases then cannot hash the earlier revision.
  if (outcome === 'agreed' || outcome === 'inconclusive')
    return { warning: `etcd serves the data, but could not confirm its hash: ${reasons.join('; ')}` };
  const code = outcome === 'differs' ? 'verification-failed' : 'timeout';
  throw new WardenError(code, `the new member was not verified: ${reasons.join('; ')}`, { hint });
}
