import { Recorder, type RecordRequest } from '../../../src/changes/recorder/recorder.ts';
import type { Break } from '../../../src/changes/recorder/revision-chain.ts';
import { Uploads } from '../../../src/changes/recorder/uploads.ts';
import type { Store } from '../../../src/store/types.ts';
import { fixedGate } from './fixed-gate.ts';

/** Runs a recorder without its job. It first picks up what the directory holds. */
export async function recordChanges(stores: readonly Store[], request: Omit<RecordRequest, 'uploads'>): Promise<Break | undefined> {
  const uploads = new Uploads({ ...request, stores, gate: fixedGate(), cluster: request.access.name, signal: request.limit });
  await uploads.recover();
  return new Recorder({ ...request, uploads }).run();
}
