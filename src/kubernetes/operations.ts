/** Recognizes custom resources that ask an operator for one operation, such as a restore. Only their status says that it has run. */
import { objectOrEmpty, objectsOf, textOf } from './json.ts';
import { isBuiltInGroup } from './resources.ts';
import type { JsonObject, StoredObject } from './types.ts';

const COMPLETION_TIME_FIELDS = [
  'completed',
  'completedAt',
  'completionTime',
  'completionTimestamp',
  'endTime',
  'finishedAt',
  'finishTime',
  'stoppedAt',
  'timeCompleted',
];
const STATE_FIELDS = ['state', 'phase', 'status'];
const FINAL_STATE = /^(succeeded|success(ful)?|completed?|finished|done|(partially)?failed|failedvalidation|error|cancell?ed|aborted)$/i;
const LIVE_STATE = /^(running|ready|active|pending|progressing|inprogress)$/i;
/** Stash and KubeStash have `RestoreSession`, Stash `RestoreBatch`, K8ssandra `MedusaRestoreJob`, and Kasten `RestoreAction`. A `RestorePoint` is no request. */
const RESTORE_KIND = /Restore(Session|Batch|Job|Action|Request)?$/;
/** Go writes its zero time, in the year 1, for a time that is not set. */
const TIME = /^[1-9]\d{3}-\d\d-\d\dT/;

/** A final state alone is not enough: long-lived resources report `Succeeded` too. */
export function isFinishedOperation(object: StoredObject): boolean {
  if (isBuiltInGroup(object.apiVersion)) return false;
  const status = objectOrEmpty(object.data['status']);
  const hasCompletionTime = COMPLETION_TIME_FIELDS.some((field) => TIME.test(textOf(status[field])));
  return hasCompletionTime && (hasFinalState(object.kind, status) || hasFinalCondition(status));
}

export function isRestoreRequest({ apiVersion, kind }: StoredObject): boolean {
  return !isBuiltInGroup(apiVersion) && RESTORE_KIND.test(kind);
}

function hasFinalState(kind: string, status: JsonObject): boolean {
  const states = STATE_FIELDS.map((field) => textOf(status[field]));
  // Percona's operator for MongoDB calls a finished request `ready`. Most other kinds are ready while they run.
  const isReadyFinal = /(Backup|Restore)$/.test(kind);
  return states.some((state) => FINAL_STATE.test(state) || (isReadyFinal && state.toLowerCase() === 'ready'));
}

/** A Job has the conditions `Complete` and `Failed`. Tekton has only `Succeeded`, which is `Unknown` until the end. */
function hasFinalCondition(status: JsonObject): boolean {
  // The condition of a resource that is still at work is about an earlier run.
  if (STATE_FIELDS.some((field) => LIVE_STATE.test(textOf(status[field])))) return false;
  return objectsOf(status['conditions']).some(({ type, status: value }) => {
    if (type === 'Succeeded') return value === 'True' || value === 'False';
    return value === 'True' && FINAL_STATE.test(textOf(type));
  });
}
