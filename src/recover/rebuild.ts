/** The steps that turn this host into a new cluster of one member. */
import { readFile } from 'node:fs/promises';
import { WardenError } from '../errors.ts';
import { hex } from '../etcd/ids.ts';
import { decodeRestoreRecord } from '../format/restore-record.ts';
import { hasData } from '../local-data/data-dir.ts';
import type { StepNote } from '../member/procedure.ts';
import { readIdentity } from '../platform/instances/list.ts';
import { checkRestored, type RestoredCheck } from '../restore/check/check.ts';
import { resolveLocation } from '../restore/directory/location.ts';
import { refused } from '../restore/errors.ts';
import { newCluster, parseInitialCluster } from '../restore/identity.ts';
import { performRestore } from '../restore/perform.ts';
import { prepareRestore } from '../restore/prepare.ts';
import type { RecoverContext } from './context.ts';
import { type ControlPlaneOptions, INSTALL_STEP, REGISTER_STEP } from './control-plane.ts';
import { listOldData, putOldDataBack } from './host/old-data.ts';
import { enterPrivateAddress, leavePrivateAddress } from './host/private-address.ts';
import { alone, configure, serviceOf, START_TIMEOUT_MS, startAndWait } from './host/service.ts';
import type { LocalMember } from './host/types.ts';
import { type Journal, saveJournal } from './journal.ts';
import { othersOf } from './old-cluster.ts';
import { makeRoom, quotaOf } from './room.ts';
import { fixedOptionsOf, type SourceRequest } from './source.ts';
import { readySteps, type RecoveryStep, startClientsSteps, stopSteps } from './steps.ts';
import { backUpSuccessor, publishSuccessions, recordSuccession } from './succession.ts';
import type { Rebuild } from './types.ts';
import { waitForOthers } from './waiting.ts';
import { countOwnKeys } from './writes.ts';

export interface RebuildRequest extends SourceRequest {
  /** The flags that a command on another host needs. */
  readonly flags: readonly string[];
  /** Set if this host needs a new control plane. */
  readonly controlPlane?: ControlPlaneOptions | undefined;
}

/** After this step, the new cluster has taken the place of the old one. */
export const RECORD_STEP = 'record';
export const STORE_STEPS: readonly string[] = ['publish', 'backup'];

export function rebuildSteps(member: LocalMember, rebuild: Omit<Rebuild, 'lost'>, request: RebuildRequest): RecoveryStep[] {
  const { running, clusters, controlPlane } = rebuild;
  const others: RecoveryStep = {
    name: 'stop-others',
    title:
      running.length > 0
        ? `print the commands that stop ${running.join(', ')}, and wait for that`
        : 'check that no other member has started',
    async run(journal, context) {
      const names = await waitForOthers(journal, { flags: request.flags, running }, context);
      return names.length === 0 ? [] : [`${names.join(', ')} stopped`];
    },
  };
  return [
    ...(othersOf(clusters).length > 0 ? [others] : []),
    ...(controlPlane?.isNewHost === true ? [] : stopSteps(member)),
    ...(controlPlane === undefined ? [] : [INSTALL_STEP]),
    {
      name: 'restore',
      title: `build a cluster of one member in ${member.dataDir}${member.hasData ? ', and keep the old data next to it' : ''}`,
      run: (journal, context) => build(journal, request, context),
    },
    {
      name: 'configure',
      title: `set initial-cluster to ${member.name} alone, and initial-cluster-state to existing`,
      async run(journal, { signal }) {
        const paths = await configure(journal, alone(member), signal);
        return paths.length === 0 ? [] : [`corrected the settings of ${member.label}`];
      },
    },
    { name: 'check', title: 'start etcd on a private client address, and verify its data', run: check },
    {
      name: 'start-etcd',
      title: `start ${member.label}`,
      async run(journal, context) {
        // A build takes minutes, and power may have returned to all hosts since an interruption.
        if (!(await serviceOf(member).isStarted(context.signal)))
          await waitForOthers(journal, { flags: request.flags, running: [] }, context);
        await startAndWait(member, member.localUrl, context.signal);
        return [`etcd listens at ${member.clientUrl}`];
      },
    },
    ...startClientsSteps(member),
    { name: RECORD_STEP, title: 'record in etcd that the new cluster supersedes the old one', run: recordSuccession },
    ...readySteps(member),
    ...(controlPlane === undefined ? [] : [REGISTER_STEP]),
    { name: 'publish', title: 'record that in the stores too', run: publishSuccessions },
    { name: 'backup', title: 'take a backup', run: backUpSuccessor },
  ];
}

async function build(journal: Journal, request: SourceRequest, context: RecoverContext): Promise<StepNote[]> {
  const { member } = journal;
  const rebuild = journal.rebuild!;
  journal.successor = hex(newCluster(parseInitialCluster(alone(member)), rebuild.token).clusterId);
  await saveJournal(journal);
  const warnings: string[] = [];
  if ((await readIdentity(member))?.clusterId === journal.successor && (await hasData(member.dataDir))) {
    const { recordPath } = await resolveLocation({ ...member, member: member.name });
    journal.restoreRecord = decodeRestoreRecord(await readFile(recordPath));
  } else {
    // A killed run may have moved the source aside already.
    await putOldDataBack(journal);
    const prepared = await prepareRestore(fixedOptionsOf(member, rebuild, request), context.inputs, context);
    try {
      const { source, dropsLog } = rebuild;
      const { survivor, request: built } = prepared;
      if (source.kind === 'file' && source.identity !== undefined && built.source.identity !== source.identity)
        throw refused(`${source.path} has changed since the recovery started`, 'put that file back, or run `etcd-warden recover --undo`');
      if (survivor?.noEtcd !== undefined && survivor.lostEntries > 0 && !dropsLog)
        throw refused(
          `the last ${survivor.lostEntries} raft log entries would be lost, because ${survivor.noEtcd.reason}`,
          'run the same command again, with --etcd and an etcd binary of the same release',
        );
      const performed = await performRestore(prepared, [], context);
      journal.restoreRecord = performed.built.record;
      warnings.push(...performed.warnings);
    } finally {
      await prepared.close();
    }
  }
  const { revision, keyCount } = journal.restoreRecord;
  const kept = await listOldData(journal);
  return [
    `built cluster ${journal.successor} at revision ${revision}, with ${keyCount} keys`,
    ...(kept.length === 0 ? [] : [`the old data is in ${kept.join(' and ')}`]),
    ...warnings.map((warning) => ({ warning })),
  ];
}

async function check(journal: Journal, context: RecoverContext): Promise<StepNote[]> {
  const { member } = journal;
  const { signal, progress } = context;
  const service = serviceOf(member);
  // After a kill, etcd may be running at an earlier private address.
  if (await service.isStarted(signal)) await service.stop(signal);
  const access = await enterPrivateAddress(journal, context);
  const compareRecord = journal.restoreRecord!;
  let result: RestoredCheck;
  let freed: readonly string[] = [];
  try {
    await startAndWait(member, access.endpoints[0]!, signal);
    result = await checkRestored({ compareRecord, access, signal, progress, timeoutMs: START_TIMEOUT_MS });
    if (result.outcome !== 'waiting' && result.outcome !== 'differs') {
      journal.ownKeyCount = await countOwnKeys(access, context);
      freed = await makeRoom(access, quotaOf(await service.readLaunch(signal)), context);
    }
  } finally {
    // After a signal, the next run does this.
    if (!signal.aborted) await service.stop(signal).then(() => leavePrivateAddress(journal, signal));
  }
  const { outcome, reasons } = result;
  if (outcome === 'restored') return [`verified the data: HashKV ${compareRecord.hash}`, ...freed];
  // Leases expire without any client, and some releases then cannot hash the earlier revision.
  if (outcome === 'agreed' || outcome === 'inconclusive')
    return [{ warning: `etcd serves the data, but could not confirm its hash: ${reasons.join('; ')}` }, ...freed];
  throw new WardenError(
    outcome === 'differs' ? 'verification-failed' : 'timeout',
    `the new member was not verified: ${reasons.join('; ')}`,
    {
      hint: 'no client has seen it, and it is stopped. Run the same command to try again, or `etcd-warden recover --undo`',
    },
  );
}
