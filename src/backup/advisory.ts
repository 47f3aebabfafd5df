/**
 * The boundary around steps that only advise. If one throws or hangs, the backup or the listing continues, and says
 * what was not checked. Steps that protect, such as the checks for damage, ownership and headroom, do not belong here.
 */
import { asError } from '../errors.ts';
import type { FindingCode } from '../telemetry/findings/findings.ts';
import { raceTimeout } from '../util/timeouts.ts';

interface StepDefinition {
  /** The code of the warning about a failure. Manifests store it. */
  readonly code: string;
  /** The start of that warning. The reason follows. */
  readonly failure: string;
  readonly timeoutMs: number;
  /** The findings that the step can raise. Its failure does not resolve them. */
  readonly findings: readonly FindingCode[];
}

/** For a few files or requests. It is longer than their own timeouts, whose messages are more precise. */
const LOOKUP_TIMEOUT_MS = 45_000;
/** For a pass over a snapshot or a store. The daemon kills a job after 15 minutes without progress. */
const SCAN_TIMEOUT_MS = 10 * 60_000;

export const ADVISORY_STEPS = {
  leftovers: { code: 'not-swept', failure: 'failed to remove leftovers of earlier runs', timeoutMs: SCAN_TIMEOUT_MS, findings: [] },
  'shared-device': {
    code: 'device-unchecked',
    failure: "it is unknown whether the backup is written to etcd's disk",
    timeoutMs: LOOKUP_TIMEOUT_MS,
    findings: [],
  },
  volumes: {
    code: 'volumes-unchecked',
    failure: 'it is unknown whether the stores are on volumes',
    timeoutMs: LOOKUP_TIMEOUT_MS,
    findings: [],
  },
  'v2-data': {
    code: 'v2-data-unchecked',
    failure: 'it is unknown whether the v2 store has data',
    timeoutMs: LOOKUP_TIMEOUT_MS,
    findings: ['v2-data-not-backed-up'],
  },
  'host-files': {
    code: 'files-unchecked',
    failure: 'it is unknown whether the stored host files can rebuild the control plane',
    timeoutMs: LOOKUP_TIMEOUT_MS,
    findings: ['files-incomplete', 'control-plane-keys-missing', 'files-of-other-cluster'],
  },
  'encryption-keys': {
    code: 'encryption-keys-untried',
    failure: 'the encryption keys were not tested',
    timeoutMs: SCAN_TIMEOUT_MS,
    findings: ['encryption-key-missing'],
  },
  'kept-keys': {
    code: 'encryption-keys-untried',
    failure: 'it is unknown whether the API server still has the encryption keys of earlier backups',
    timeoutMs: LOOKUP_TIMEOUT_MS,
    findings: ['encryption-key-missing', 'encryption-key-removed'],
  },
  'space-forecast': {
    code: 'space-unchecked',
    failure: 'it is unknown whether later backups will fit',
    timeoutMs: LOOKUP_TIMEOUT_MS,
    findings: ['store-filling'],
  },
  // The backup is already published, so this step may use all the time that is left.
  'key-index': { code: 'no-index', failure: 'this backup has no key index', timeoutMs: Infinity, findings: [] },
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

/** Returns the findings that the failed steps among these warnings could have raised. The field is absent if there are none. */
export function uncheckedOf(warnings: readonly { readonly code: string }[]): { readonly unchecked?: readonly string[] } {
  const failed = Object.values(ADVISORY_STEPS).filter((step) => warnings.some(({ code }) => code === step.code));
  const unchecked = failed.flatMap(({ findings }) => findings);
  return unchecked.length === 0 ? {} : { unchecked };
}
