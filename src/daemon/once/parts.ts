/** Derives from the jobs of a single run which of its parts succeeded, and its exit code. */
import { backupShortcomingsOf, pruneShortcomingsOf, unacceptedTextsOf } from '../../backup/shortcomings.ts';
import type { ClusterConfig } from '../../config/types.ts';
import { asError, type ErrorCode, errorDetails, ERRORS, explained } from '../../errors.ts';
import { caveatTexts } from '../../maintenance/observe/caveats.ts';
import { noticeText, obstaclesOf } from '../../maintenance/obstacles.ts';
import type { Notice } from '../../maintenance/planner/types.ts';
import type { RoundResult } from '../../maintenance/types.ts';
import { formatBytes } from '../../util/units.ts';
import { isArchivedResult } from '../../verify/drill-summary.ts';
import type { VerifyLine } from '../../verify/verify.ts';
import type { StoredBackups } from '../cluster/post-backup/stored-backups.ts';
import type { JobKind, JobResult } from '../jobs/registry.ts';

export class JobResults {
  readonly #ended: { readonly kind: JobKind; readonly result: unknown }[] = [];

  /** Waits for the job, and keeps its result or its error. Never rejects. */
  async collect(kind: JobKind, job: Promise<unknown>): Promise<void> {
    const result = await job.catch(asError);
    this.#ended.push({ kind, result });
  }

  all<Kind extends JobKind>(kind: Kind): (JobResult<Kind> | Error)[] {
    return this.#ended.filter((job) => job.kind === kind).map(({ result }) => result as JobResult<Kind> | Error);
  }

  last<Kind extends JobKind>(kind: Kind): JobResult<Kind> | Error | undefined {
    return this.all(kind).at(-1);
  }

  results<Kind extends JobKind>(kind: Kind): JobResult<Kind>[] {
    return this.all(kind).filter((result): result is JobResult<Kind> => !(result instanceof Error));
  }

  errors(kind: JobKind): Error[] {
    return this.all(kind).filter((result) => result instanceof Error);
  }
}

/** The first part that failed sets the exit code. The backup comes first, because only its failure justifies a retry. */
const PARTS = ['backup', 'maintenance', 'verification', 'copies', 'retention'] as const;

export type PartName = (typeof PARTS)[number];

/** `nothing`: no work was due. `off`: the configuration disables the part. */
type Verdict =
  | { readonly outcome: 'done' | 'nothing' | 'off'; readonly messages: readonly string[] }
  | { readonly outcome: 'failed' | 'refused'; readonly messages: readonly string[]; readonly code: ErrorCode };

export type Part = { readonly part: PartName } & Verdict;
export type FailedPart = Extract<Part, { readonly code: ErrorCode }>;

type StoredHistory = Partial<Pick<StoredBackups, 'inventory'>>;

const OFF: Verdict = { outcome: 'off', messages: [] };
const NOTHING: Verdict = { outcome: 'nothing', messages: [] };

export function partsOf(cluster: ClusterConfig, jobs: JobResults, stored: StoredHistory): Part[] {
  const hasBackups = cluster.backup.enabled;
  const hasVerification = hasBackups && cluster.verify.schedule.cron !== undefined;
  const verification = evaluateVerification(jobs, stored);
  const verdicts: Record<PartName, Verdict> = {
    backup: hasBackups ? evaluateBackup(jobs, stored) : OFF,
    maintenance: cluster.maintenance.enabled ? evaluateMaintenance(jobs) : OFF,
    // A backup whose key index cannot be built is verified even without a schedule.
    verification: hasVerification || verification.outcome !== 'nothing' ? verification : OFF,
    copies: hasBackups ? evaluateCopies(jobs) : OFF,
    retention: hasBackups ? evaluateRetention(jobs) : OFF,
  };
  return PARTS.map((part) => ({ part, ...verdicts[part] }));
}

export function hasFailed(part: Part): part is FailedPart {
  return part.outcome === 'failed' || part.outcome === 'refused';
}

/** @param parts those of all clusters */
export function exitCodeOf(parts: readonly Part[]): number {
  const [first] = parts.filter(hasFailed).toSorted((a, b) => PARTS.indexOf(a.part) - PARTS.indexOf(b.part));
  return first === undefined ? 0 : ERRORS[first.code].exit;
}

function evaluateBackup(jobs: JobResults, { inventory }: StoredHistory): Verdict {
  const backup = jobs.last('backup');
  if (backup === undefined) return failed('interrupted', ['the backup did not start']);
  if (backup instanceof Error) return failed(errorDetails(backup).code, [explained(backup)]);

  // A store that failed during the backup may have received a copy since.
  const { id, suspect, warnings, revision, storedBytes } = backup;
  const copies = jobs.results('copy').flat();
  const copiedTo = new Set(copies.filter((copy) => copy.id === id && copy.outcome !== 'failed').map(({ to }) => to));
  const stores = backup.stores.filter(({ store }) => !copiedTo.has(store));
  const shortcomings = backupShortcomingsOf({ id, stores, warnings, ...(suspect !== undefined && { suspect }) });

  if (suspect !== undefined) return failed('verification-failed', shortcomings);
  // The listing after the backup has the newer facts, but may have failed.
  const mismatch = inventory?.mismatch ?? backup.unaccepted;
  if (mismatch !== undefined) return failed('refused', [...unacceptedTextsOf(id, mismatch), ...shortcomings]);
  if (shortcomings.length > 0) return failed('partial', shortcomings);
  const names = backup.stores.map(({ store }) => store).join(', ');
  return done([`${id} at revision ${revision}, ${formatBytes(storedBytes)} on ${names}`]);
}

/** A NOSPACE recovery can take two rounds, of which the last one counts. */
function evaluateMaintenance(jobs: JobResults): Verdict {
  const round = jobs.last('maintain') ?? jobs.last('trim');
  if (round === undefined) return NOTHING;
  if (round instanceof Error) return failed('maintenance-failed', [explained(round)]);
  if (round.failure !== undefined) return failed('maintenance-failed', [explained(round.failure)]);

  const obstacles = describeObstacles(round);
  const actions = roundsOf(jobs).flatMap((each) => each.actions);
  const messages = [...actions.map(({ message }) => message), ...maintenanceNoticesOf(jobs).map(noticeText)];
  if (obstacles.length > 0) return { outcome: 'refused', code: 'maintenance-failed', messages: [...obstacles, ...messages] };
  const caveats = caveatTexts(round.caveats).map((text) => `note: ${text}`);
  return { ...done(messages), messages: [...messages, ...caveats] };
}

/** Returns the first notice of each kind, because that round measured the growth. Only the last round knows the final size. */
export function maintenanceNoticesOf(jobs: JobResults): Notice[] {
  const rounds = roundsOf(jobs);
  const notices = rounds.flatMap((round) => (round.notices ?? []).filter(({ code }) => code !== 'near-quota' || round === rounds.at(-1)));
  return [...Map.groupBy(notices, ({ code }) => code).values()].map(([first]) => first!);
}

function roundsOf(jobs: JobResults): RoundResult[] {
  return [...jobs.results('trim'), ...jobs.results('maintain')];
}

function describeObstacles({ outcome, plan }: RoundResult): string[] {
  if (outcome !== 'refused') return [];
  const texts = obstaclesOf(plan).map(({ rule, message, hint }) => {
    // Under NOSPACE, etcd rejects writes until an operator follows the hint.
    const remedy = plan.noSpace && hint !== undefined ? `; ${hint}` : '';
    return `${message} (${rule})${remedy}`;
  });
  return [...new Set(texts)];
}

function evaluateVerification(jobs: JobResults, { inventory }: StoredHistory): Verdict {
  const mismatches = (inventory?.limits ?? []).filter(({ code }) => code === 'identity-mismatch').map(({ message }) => message);
  const lines = jobs.results('verify').flat();
  const problems = [...mismatches, ...lines.flatMap(verificationProblemsOf), ...jobs.errors('verify').map(explained)];
  if (problems.length > 0) return failed('reverification-failed', problems);
  return done(lines.filter(({ outcome }) => outcome === 'ok').map(({ id, store }) => `${id} on ${store} is intact`));
}

function verificationProblemsOf({ id, store, outcome, code, reason, files }: VerifyLine): string[] {
  if (outcome === 'failed') return [`backup ${id} on ${store} is damaged: ${reason}`];
  // A result without a code means that another process has pruned the backup.
  const isUnreadable = outcome === 'inconclusive' && code !== undefined && !isArchivedResult({ code });
  if (isUnreadable) return [`backup ${id} on ${store} could not be verified: ${reason}`];
  const hasLostFiles = files?.outcome === 'failed' || files?.outcome === 'missing';
  return hasLostFiles ? [`the host files of backup ${id} on ${store} are unusable: ${files.reason ?? files.outcome}`] : [];
}

function evaluateCopies(jobs: JobResults): Verdict {
  const problems = [...listingProblemsOf(jobs), ...copyProblemsOf(jobs)];
  if (problems.length > 0) return failed('copies-missing', problems);
  const lines = jobs.results('copy').flat();
  return done(lines.filter(({ outcome }) => outcome === 'copied').map(({ id, from, to }) => `${id} from ${from} to ${to}`));
}

/** Nobody knows which copies a store lacks while it cannot be listed. */
function listingProblemsOf(jobs: JobResults): string[] {
  const inventory = jobs.last('survey');
  if (inventory === undefined) return [];
  if (inventory instanceof Error) return [`the stores cannot be listed: ${inventory.message}`];
  return inventory.stores.flatMap(({ store, error }) => (error === undefined ? [] : [`store ${store} cannot be listed: ${error.message}`]));
}

/** Each job retries what the one before it left. */
function copyProblemsOf(jobs: JobResults): string[] {
  const lines = jobs.last('copy') ?? [];
  if (lines instanceof Error) return [explained(lines)];
  return lines.flatMap(({ id, to, error }) => (error === undefined ? [] : [`${id} was not copied to ${to}: ${explained(error)}`]));
}

function evaluateRetention(jobs: JobResults): Verdict {
  const prune = jobs.last('prune');
  if (prune === undefined) return NOTHING;
  const shortcomings = pruneShortcomingsOf(prune);
  if (shortcomings.length > 0) return failed('retention-failed', shortcomings);
  const lines = jobs.results('prune').flatMap((each) => each.lines);
  return done(lines.filter(({ outcome }) => outcome === 'removed').map(({ id, store }) => `removed ${id} from ${store}`));
}

function done(messages: readonly string[]): Verdict {
  return messages.length === 0 ? NOTHING : { outcome: 'done', messages };
}

function failed(code: ErrorCode, messages: readonly string[]): Verdict {
  return { outcome: 'failed', code, messages };
}
