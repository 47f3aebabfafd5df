/**
 * The boundary around steps that only advise. If one throws or hangs, the backup or the listing continues, and says
 * what was not checked. Steps that protect, such as the checks for damage, ownership and headroom, do not belong here.
 */
import { asError } from '../errors.ts';
import { codesWhere } from '../telemetry/findings/findings.ts';
import { raceTimeout } from '../util/timeouts.ts';
import type { WarningCode } from '../format/backup-warnings.ts';

interface StepDefinition {
  /** The code of the warning about a failure. Manifests store it. */
  readonly code: WarningCode;
  /** The start of that warning. The reason follows. */
  readonly failure: string;
  readonly timeoutMs: number;
}

/** For a few files or requests. It is longer than their own timeouts, whose messages are more precise. */
const LOOKUP_TIMEOUT_MS = 45_000;
/** For a pass over a snapshot or a store. The daemon kills a job after 15 minutes without progress. */
const SCAN_TIMEOUT_MS = 10 * 60_000;

export const ADVISORY_STEPS = {
  leftovers: { code: 'not-swept', failure: 'failed to remove leftovers of earlier runs', timeoutMs: SCAN_TIMEOUT_MS },
  'shared-device': {
    code: 'device-unchecked',
    failure: "it is unknown whether the backup is written to etcd's disk",
    timeoutMs: LOOKUP_TIMEOUT_MS,
  },
  volumes: {
    code: 'volumes-unchecked',
    failure: 'it is unknown whether the stores are on volumes',
    timeoutMs: LOOKUP_TIMEOUT_MS,
  },
  'v2-data': {
    code: 'v2-data-unchecked',
    failure: 'it is unknown whether the v2 store has data',
    timeoutMs: LOOKUP_TIMEOUT_MS,
  },
  'host-files': {
    code: 'files-unchecked',
    failure: 'it is unknown whether the stored host files can rebuild the control plane',
    timeoutMs: LOOKUP_TIMEOUT_MS,
  },
  'encryption-keys': {
    code: 'encryption-keys-untried',
    failure: 'the encryption keys were not tested',
    timeoutMs: SCAN_TIMEOUT_MS,
  },
  'kept-keys': {
    code: 'encryption-keys-untried',
    failure: 'it is unknown whether the API server still has the encryption keys of earlier backups',
    timeoutMs: LOOKUP_TIMEOUT_MS,
  },
  'space-forecast': {
    code: 'space-unchecked',
    failure: 'it is unknown whether later backups will fit',
    timeoutMs: LOOKUP_TIMEOUT_MS,
  },
  // The backup is already published, so this step may use all the time that is left.
  'key-index': { code: 'no-index', failure: 'this backup has no key index', timeoutMs: Infinity },
} as const satisfies Record<string, StepDefinition>;

export type AdvisoryStep = keyof typeof ADVISORY_STEPS;

export interface AdvisoryLimits {
  readonly signal?: AbortSignal;
  /** Shortens the timeout of the step. */
  readonly maxMs?: number;
}

export interface AdvisoryFailure<Step extends AdvisoryStep> {
  readonly code: (typeof ADVISORY_STEPS)[Step]['code'];
  readonly message: string;
}

export type Advice<Step extends AdvisoryStep, Answer> =
  | { readonly kind: 'answered'; readonly answer: Answer }
  | { readonly kind: 'failed'; readonly reason: string; readonly warning: AdvisoryFailure<Step> };

/**
 * Stops waiting at the timeout, even if the work ignores its signal.
 * @throws only when the caller's signal aborts
 */
export async function runAdvisory<Step extends AdvisoryStep, Answer>(
  step: Step,
  { signal, maxMs = Infinity }: AdvisoryLimits,
  work: (signal: AbortSignal) => Promise<Answer>,
): Promise<Advice<Step, Answer>> {
  try {
    return { kind: 'answered', answer: await raceTimeout(Math.min(ADVISORY_STEPS[step].timeoutMs, maxMs), signal, work) };
  } catch (error) {
    signal?.throwIfAborted();
    const reason = asError(error).message;
    return { kind: 'failed', reason, warning: failureOf(step, reason) };
  }
}

export function failureOf<Step extends AdvisoryStep>(step: Step, reason: string): AdvisoryFailure<Step> {
  const { code, failure } = ADVISORY_STEPS[step];
  return { code, message: `${failure}: ${reason}` };
}

/** Returns the findings that need one of the failed steps among these warnings. The field is absent if there are none. */
export function uncheckedOf(warnings: readonly { readonly code: string }[]): { readonly unchecked?: readonly string[] } {
  const failed = Object.entries(ADVISORY_STEPS).filter(([, step]) => warnings.some(({ code }) => code === step.code));
  const missing = new Set(failed.map(([name]) => `step:${name}`));
  const unchecked = codesWhere(({ needs }) => needs.some((need) => missing.has(need)));
  return unchecked.length === 0 ? {} : { unchecked };
}
