/** Saves data that was moved aside on a PVC as a snapshot on this host. The etcd pods keep running. */
import { createExportFile } from '../../restore/export/file.ts';
import { refused, usageError } from '../../errors.ts';
import type { DataPaths } from '../../data-dir/data-dir.ts';
import type { GivenUp, LossAccount } from '../../restore/loss/account/types.ts';
import { isOnReadableDisk } from '../decide/pods/loss.ts';
import { isNamed } from '../decide/pods/recover.ts';
import type { PodJournal } from './journal.ts';
import { type PodState, readPodStates } from './pod-state.ts';
import type { BuiltDatabase } from './protocol.ts';
import type { Session } from './session.ts';
import type { ExportRemarks } from './set-aside.ts';

/** Data on a PVC with writes that the cluster lacks, or may lack. */
export interface AbandonedData extends DataPaths {
  readonly claim: string;
  readonly certainty: GivenUp['certainty'];
}

export interface ExportRequest extends DataPaths {
  /** The PVC, or its member. */
  readonly volume: string;
  readonly file: string;
}

export interface Exported extends BuiltDatabase, ExportRemarks {
  readonly pod: PodState;
}

/** It follows from the journal and the account, and not from the steps, because a resume skips those that are done. */
export function abandonedDataOf(journal: PodJournal, pods: readonly PodState[], { givenUp }: LossAccount): AbandonedData[] {
  return pods.flatMap(({ name, claim }) => {
    const writes = givenUp.find((each) => isOnReadableDisk(each) && each.name === claim);
    const paths = journal.setAside?.[name];
    return writes === undefined || paths === undefined ? [] : [{ ...paths, claim, certainty: writes.certainty }];
  });
}

export async function exportFromVolume(session: Session, { volume, file, dataDir, walDir }: ExportRequest): Promise<Exported> {
  const { helpers, progress } = session;
  const pod = await findReadablePod(session, volume);
  const target = await createExportFile(file, { expectedBytes: 0, signal: session.signal });
  try {
    progress({ step: 'look', message: `starting a helper pod, which reads ${pod.claim}` });
    const helper = await helpers.open(pod.member, pod);
    const snapshot = await helpers.run(helper, 'exportData', { dataDir, walDir });
    await helpers.fetchFile(helper, snapshot, (block) => target.write(block));
    await target.commit();
    return { ...snapshot, pod };
  } finally {
    await target.close();
  }
}

async function findReadablePod({ kubectl, set, members, signal }: Session, given: string): Promise<PodState> {
  const pods = await readPodStates(kubectl, set, members, signal);
  const pod = pods.find((each) => isNamed({ ...each, podName: each.member.pod.name }, given));
  if (pod === undefined)
    throw usageError(`${given} is neither a member nor its PVC`, `use one of ${pods.map(({ claim }) => claim).join(', ')}`);
  if (pod.volume === undefined) return pod;
  const reason = pod.volume.kind === 'unknown' ? pod.volume.reason : 'it has no volume';
  throw refused(`the PVC ${pod.claim} cannot be read, because ${reason}`, 'fix that, and run the same command again');
}
