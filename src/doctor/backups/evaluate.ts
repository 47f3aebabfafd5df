/** Finds problems with the backups. It is pure and fast, because the daemon calls it for every request to /readyz and the status page. */
import type { InventoryBackup } from '../../backup/inventory/inventory.ts';
import { MAX_UNPROVED_MS } from '../../backup/inventory/limits.ts';
import type { Shortfall } from '../../backup/shortcomings.ts';
import { lacksClientData } from '../../format/backup-warnings.ts';
import { timeOfId } from '../../format/ids.ts';
import { describeFaults } from '../../kubernetes/encryption/needed-keys.ts';
import type { Step } from '../../step.ts';
import { remedyWithNote } from '../../telemetry/findings/remedy.ts';
import { minimum, pushAll } from '../../util/values.ts';
import { count, plural } from '../../util/words.ts';
import { command as shellCommand, command, optionalFlag } from '../../util/quote.ts';
import { formatDurationShort } from '../../util/units.ts';
import { failedDrill, overdueMs } from '../../verify/drill-summary.ts';
import type { Finding } from '../types.ts';
import { type BackupFacts, type DrillFacts, failureText, hasRecentCopy, type StoresInventory } from './facts.ts';

/** A different host may have taken the backup, and its clock may be off by this much. */
const CLOCK_SKEW_MS = 5 * 60_000;
/** The maximum number of IDs in a finding. `list` shows all of them. */
const MAX_SHOWN_IDS = 3;
const JOB_FAULT_REMEDY = remedyWithNote("Fix the reported cause: the daemon's log has the details.", 'The stores may be intact.');
const FOREIGN_REMEDY = remedyWithNote(
  'If you restored or rebuilt the cluster, run `etcd-warden accept-cluster`.',
  'Otherwise correct the endpoints or the store.',
);
/** Until the daemon has listed the stores after a backup, it does not know whether that backup is emptied. */
const UNLISTED_GENERATION: Partial<Finding> = {
  isFinal: true,
  steps: [{ title: 'find out whether the cluster has lost its data, before you accept it', commands: ['etcd-warden doctor'] }],
};

export function evaluateBackups(facts: BackupFacts, nowMs: number): Finding[] {
  const { newest, inventory, disagreement, unaccepted, foreign } = facts;
  const findings = [...evaluateStoresAndAge(facts, nowMs), ...evaluateLosses(inventory)];
  for (const { id, store, reason } of inventory?.verification.failed ?? [])
    findings.push({
      code: 'verification-failed',
      subject: store,
      measured: `the newest backup on ${store}, ${id}, is damaged: ${reason}`,
      steps: [{ title: 'locate the first damaged part', commands: [backupCommand('verify', id, facts)] }],
    });
  pushAll(findings, evaluateDrills(facts.drills, nowMs));
  if (disagreement !== undefined) findings.push(disagreementFinding(disagreement));
  if (newest?.suspect !== undefined)
    findings.push({
      code: 'newest-suspect',
      subject: newest.id,
      measured: `the newest backup ${newest.id} is suspect: ${newest.suspect}`,
      steps: [{ title: 'keep this backup', commands: [backupCommand('hold', newest.id, facts)] }],
    });
  if (newest !== undefined) pushAll(findings, evaluateEncryptionKeys(newest, inventory?.readable, facts.cluster));
  if (newest?.filesGap !== undefined)
    findings.push({ code: newest.filesGap.code, measured: `${newest.filesGap.message} (backup ${newest.id})` });
  if (newest?.staleFiles !== undefined) findings.push({ code: 'files-stale', measured: `${newest.staleFiles} (backup ${newest.id})` });
  for (const { message, ...limit } of inventory?.limits ?? []) findings.push({ ...limit, measured: message });
  const doubted = inventory?.doubted ?? [];
  if (doubted.length > 0) {
    const named = doubted.slice(-MAX_SHOWN_IDS).join(', ');
    const others = doubted.length > MAX_SHOWN_IDS ? ` and ${doubted.length - MAX_SHOWN_IDS} more` : '';
    findings.push({
      code: 'time-doubtful',
      measured: `the timestamps of these backups contradict the content of other backups: ${named}${others}`,
    });
  }
  const mismatch = inventory?.mismatch;
  if (mismatch !== undefined && mismatch.kind !== 'unaccepted')
    findings.push({
      code: 'generation-unaccepted',
      measured: mismatch.message,
      remedy: `${mismatch.remedy}.`,
      emptied: mismatch.emptied,
      ...(mismatch.kind === 'clone' && { isFinal: true }),
      ...(mismatch.kind === 'restored' && firstBackupAdvice(facts)),
    });
  else if (unaccepted !== undefined)
    findings.push({
      code: 'generation-unaccepted',
      measured:
        'new backups are kept apart from the earlier ones, because the endpoints point to a different cluster or its history was rolled back',
      ...(mismatch === undefined && UNLISTED_GENERATION),
    });
  if (foreign !== undefined)
    findings.push({
      code: 'generation-unaccepted',
      measured: `the stored backups do not belong to this cluster: ${foreign}`,
      ...(mismatch?.kind === 'emptied' ? { remedy: `${mismatch.remedy}.`, emptied: mismatch.emptied } : FOREIGN_REMEDY),
    });
  return [
    ...findings,
    ...evaluateProof(facts, nowMs),
    ...evaluateSignatures(inventory),
    ...evaluateAttempts(facts),
    ...evaluateShortfall(facts, nowMs),
  ];
}

function firstBackupAdvice({ cluster }: BackupFacts): Partial<Finding> {
  const backup = shellCommand('etcd-warden', 'backup', ...optionalFlag('--cluster', cluster));
  return { isFinal: true, isRestored: true, steps: [{ title: 'take a backup', commands: [backup], answer: '"complete"' }] };
}

function disagreementFinding({ reason, wrong = [] }: NonNullable<BackupFacts['disagreement']>): Finding {
  const names = wrong.map(({ name }) => name).join(', ');
  if (names === '') return { code: 'members-disagree', measured: `members have different data: ${reason}` };
  return {
    code: 'members-disagree',
    measured: `${names} had different data from the majority of the members when the last backup was compared: ${reason}`,
    remedy: `Replace ${names}: the data of the majority is correct.`,
  };
}

/** A missing disk is the cause of old or unknown backups, so it comes first. */
function evaluateStoresAndAge(facts: BackupFacts, nowMs: number): Finding[] {
  const ofStores = evaluateStores(facts, nowMs);
  const { missing = [], others = [] } = Object.groupBy(ofStores, ({ code }) => (code === 'store-missing' ? 'missing' : 'others'));
  const ofAge = evaluateAge(facts, nowMs);
  // Where one verified copy counts, the age alone does not show a store that gets no backups.
  return [...missing, ...(ofAge.length > 0 ? ofAge : evaluateRejections(facts, nowMs)), ...others];
}

function evaluateAge(facts: BackupFacts, nowMs: number): Finding[] {
  const { newest, newestComplete, inventory, maxAgeMs, counted = 'complete' } = facts;
  const unlisted = unlistedText(facts);
  const coverage: Partial<Finding> = hasRecentCopy(facts, nowMs) ? { hasRecentCopy: true } : {};
  if (newestComplete === undefined) {
    if (unlisted !== undefined) {
      const measured = `the newest ${counted} backup is unknown: ${unlisted}${lastFailure(facts)}`;
      return [{ code: 'backups-unknown', measured, ...(jobFaultOf(facts) !== undefined && JOB_FAULT_REMEDY) }];
    }
    if (newest === undefined && inventory?.rejection !== undefined)
      return [{ code: 'no-backup', isUnsigned: true, measured: `${inventory.rejection}${lastFailure(facts)}` }];
    if (newest === undefined && inventory?.isRecovered === true)
      return [{ code: 'no-backup', isRestored: true, measured: `all stored backups are from before the recovery${lastFailure(facts)}` }];
    return [{ code: 'no-backup', ...coverage, measured: `there is no ${counted} backup${partialText(inventory)}${lastFailure(facts)}` }];
  }
  const { id, timeMs } = newestComplete;
  const ageMs = nowMs - timeMs;
  if (ageMs > maxAgeMs) {
    const partial = newest !== undefined && newest.timeMs > timeMs ? partialText(inventory) : '';
    const age = `${formatDurationShort(ageMs)} old, the limit is ${formatDurationShort(maxAgeMs)}`;
    const subject = unlisted === undefined ? `the newest ${counted} backup` : `${unlisted}; the newest known ${counted} backup`;
    // A store that cannot be listed, and a failed attempt, have findings of their own.
    const cause = `the newest ${unlisted === undefined ? '' : 'known '}${counted} backup is ${age}${partial}`;
    return [{ code: 'too-old', ...coverage, cause, measured: `${subject} is ${age}${partial}${lastFailure(facts)}` }];
  }
  if (ageMs >= -CLOCK_SKEW_MS) return [];
  const measured = `the timestamp of the newest backup is ${formatDurationShort(-ageMs)} in the future: a clock is or was wrong`;
  return [{ code: 'future-backup', subject: id, measured }];
}

/** Describes a listing that failed in etcd-warden itself. The errors of a store have their own codes, or leave the job running. */
function jobFaultOf({ listingError }: BackupFacts): string | undefined {
  if (listingError?.code !== 'failed' && listingError?.code !== 'job-crashed') return undefined;
  return `etcd-warden's own listing job failed on this host: ${failureText(listingError)}`;
}

/** Undefined if every store was listed. */
function unlistedText(facts: BackupFacts): string | undefined {
  const { inventory, listingError } = facts;
  const jobFault = jobFaultOf(facts);
  if (jobFault !== undefined) return jobFault;
  if (inventory === undefined && listingError !== undefined) return `the stores cannot be listed: ${failureText(listingError)}`;
  const failures = (inventory?.stores ?? []).flatMap(({ store, error }) =>
    error === undefined ? [] : [`store ${store} cannot be listed: ${failureText(error)}`],
  );
  return failures.length === 0 ? undefined : failures.join('; ');
}

function partialText(inventory: StoresInventory | undefined): string {
  const lacking = inventory?.stores.filter(({ missing }) => missing > 0).map(({ store }) => store) ?? [];
  return lacking.length === 0 ? '' : ` (newer ones are partial: ${lacking.join(', ')} ${plural(lacking.length, 'lacks', 'lack')} copies)`;
}

function lastFailure({ lastError }: BackupFacts): string {
  return lastError === undefined ? '' : `; the last attempt failed: ${lastError.message} (${lastError.code})`;
}

function evaluateStores(facts: BackupFacts, nowMs: number): Finding[] {
  const { inventory, newest, maxAgeMs } = facts;
  const jobFault = jobFaultOf(facts);
  return (inventory?.stores ?? []).flatMap(({ store, error, missing, newestVerifiedMs }): Finding[] => {
    if (error !== undefined) {
      // This is usually a disk that is not mounted. Retries do not help, so report it before the backups get too old.
      if (error.code === 'store-missing')
        return [{ code: 'store-missing', subject: store, measured: `store ${store}: ${failureText(error)}`, cause: error.message }];
      // A slow store has not failed: the inventory just did not wait for it.
      if (error.code === 'store-slow') return [];
      if (jobFault !== undefined)
        return [
          {
            code: 'store-unreachable',
            subject: store,
            measured: `store ${store} was not checked, because ${jobFault}`,
            ...JOB_FAULT_REMEDY,
          },
        ];
      return [{ code: 'store-unreachable', subject: store, measured: `store ${store} cannot be listed: ${failureText(error)}` }];
    }
    // A single missing copy is either still being made, or so old that retention will soon remove it.
    const isBehind = newest !== undefined && (newestVerifiedMs ?? -Infinity) < newest.timeMs;
    if (missing === 0 || !isBehind || nowMs - (newestVerifiedMs ?? -Infinity) <= maxAgeMs) return [];
    const newestHere =
      newestVerifiedMs === undefined
        ? 'it has no verified backup'
        : `its newest backup is ${formatDurationShort(nowMs - newestVerifiedMs)} old`;
    return [
      {
        code: 'copies-missing',
        subject: store,
        measured: `store ${store} lacks ${missingText(missing, inventory)}; ${newestHere}`,
      },
    ];
  });
}

/** With a change log, the number includes its segments. */
function missingText(missing: number, inventory: StoresInventory | undefined): string {
  if (inventory?.window === undefined) return count(missing, 'backup');
  return count(missing, 'backup or segment', 'backups or segments');
}

/** Reports only while members could still confirm a backup. With proofs disabled, or one backup a week, nothing is missing. */
function evaluateProof(facts: BackupFacts, nowMs: number): Finding[] {
  const { inventory, drills } = facts;
  // The limit names the cause, and does not wait for two days.
  if (inventory?.limits?.some(({ code }) => code === 'backup-unproved') === true) return [];
  const { newestProvedMs, wanting: unproved = [] } = inventory?.proof ?? {};
  const firstMs = minimum(drills.stores.map((store) => store.firstMs ?? Infinity));
  const sinceMs = newestProvedMs ?? firstMs;
  const [newest] = unproved;
  if (newest === undefined || nowMs - sinceMs <= MAX_UNPROVED_MS) return [];
  const last =
    newestProvedMs === undefined
      ? 'no member has ever confirmed a backup'
      : `the newest proved backup is ${formatDurationShort(nowMs - sinceMs)} old`;
  const why = newest.code === '' ? '' : ` (${newest.code})`;
  return [
    {
      code: 'backup-unproved',
      measured: `${last}; ${newest.id} has no proof yet${why}`,
      steps: [{ title: 'show the reason', commands: [backupCommand('show', newest.id, facts)] }],
    },
  ];
}

function evaluateSignatures(inventory: StoresInventory | undefined): Finding[] {
  const unsigned = inventory?.unsigned ?? [];
  const newest = unsigned.at(-1);
  if (newest === undefined) return [];
  const which = plural(unsigned.length, `${newest} has`, `${unsigned.length} backups, the newest ${newest}, have`);
  return [{ code: 'backup-unsigned', measured: `${which} no signature from a key in signing.trusted` }];
}

/** The result does not depend on the current time. */
export function evaluateAttempts({
  lastError,
  consecutiveFailures = 1,
}: Pick<BackupFacts, 'lastError' | 'consecutiveFailures'>): Finding[] {
  if (lastError === undefined) return [];
  const attempts = consecutiveFailures > 1 ? `the last ${consecutiveFailures} backup attempts` : 'the last backup attempt';
  return [{ code: 'backup-failed', measured: `${attempts} failed: ${failureText(lastError)}` }];
}

function backupCommand(name: string, id: string, { cluster }: BackupFacts): string {
  return shellCommand('etcd-warden', name, id, ...optionalFlag('--cluster', cluster));
}

/** A failed drill counts even without a schedule, but only a schedule can make drills overdue. */
function evaluateDrills({ enabled, maxAgeMs, stores }: DrillFacts, nowMs: number): Finding[] {
  return stores.flatMap((entry): Finding[] => {
    const { store, last, sound: lastSuccess } = entry;
    const failed = failedDrill(entry);
    if (failed !== undefined) {
      const measured = `a restore from ${store} would not reproduce the data of ${failed.id ?? 'its newest backup'}: ${failed.reason ?? 'no reason was recorded'}`;
      return [{ code: 'drill-failed', subject: store, measured }];
    }
    const ageMs = enabled ? overdueMs(entry, maxAgeMs, nowMs) : undefined;
    if (ageMs === undefined) return [];
    const age = lastSuccess === undefined ? 'no drill has succeeded yet' : `the last successful drill is ${formatDurationShort(ageMs)} old`;
    const why = last?.outcome === 'inconclusive' ? `; the last drill could not run: ${last.reason ?? 'no reason was recorded'}` : '';
    return [
      { code: 'drill-overdue', subject: store, measured: `store ${store}: ${age}, the limit is ${formatDurationShort(maxAgeMs)}${why}` },
    ];
  });
}

// Evaluates whether a restored API server could decrypt the newest backup. The keys were tested when the backup was taken.

type WithNeeds = Pick<InventoryBackup, 'id' | 'kubernetes'>;

/**
 * @param readable the ID of the last backup whose stored files have all the encryption keys that its data needed
 * @param cluster the cluster name for suggested commands
 */
export function evaluateEncryptionKeys(
  { id, kubernetes }: WithNeeds,
  readable: string | undefined,
  cluster: string | undefined,
): Finding[] {
  if (kubernetes === undefined) return [];
  const { configuration, untried, files = [] } = kubernetes;
  const clusterFlags = optionalFlag('--cluster', cluster);
  const [first, ...others] = describeFaults(kubernetes);
  const retest: Step = { title: 'test the encryption keys again', commands: [command('etcd-warden', 'backup', ...clusterFlags)] };
  const older: Step[] =
    readable === undefined || readable === id
      ? []
      : [
          {
            title: `get the files of ${readable}, whose encryption configuration could decrypt everything`,
            commands: [command('etcd-warden', 'export', readable, '--files', './host-files', ...clusterFlags)],
          },
        ];
  const restore: Step = {
    title: `put the missing keys back into ${configuration?.path ?? 'the encryption configuration'}`,
    where: 'every API server host',
    commands: [],
    notes: ['the first key in the list encrypts new objects, so add the old keys below it. Then restart the API server'],
    decision: true,
  };
  return [
    ...(first === undefined
      ? []
      : [
          {
            code: 'encryption-key-missing' as const,
            measured: `${first} (backup ${id})`,
            evidence: others,
            steps: [...older, restore, retest],
          },
        ]),
    ...(untried === undefined
      ? []
      : [{ code: 'encryption-keys-untried' as const, measured: `the encryption keys were not tested on backup ${id}: ${untried}` }]),
    ...files
      .filter(({ outcome }) => outcome === 'other')
      .map(({ path, what }) => ({
        code: 'files-of-other-cluster' as const,
        subject: path,
        measured:
          what === 'ca'
            ? `${path} is stored with backup ${id}, but the cluster has a different CA`
            : `${path} is stored with backup ${id}, but a different key signed the tokens in the cluster`,
      })),
  ];
}

function evaluateLosses(inventory: StoresInventory | undefined): Finding[] {
  if (inventory === undefined) return [];
  const { damagedNewest, changeLogBreak, losses = [], verification } = inventory;
  const findings: Finding[] = [];
  // A verification reads only the copies that have the right size.
  if (damagedNewest !== undefined && !verification.failed.some(({ id }) => id === damagedNewest)) {
    const measured = `no store has intact data of the newest backup, ${damagedNewest}`;
    findings.push({ code: 'verification-failed', subject: damagedNewest, measured });
  }
  if (changeLogBreak !== undefined) {
    const { restorable, stored } = changeLogBreak;
    const measured = `changes were stored up to revision ${stored.revision}, but a missing or damaged segment ends recovery at revision ${restorable}`;
    findings.push({ code: 'changes-broken', measured });
  }
  for (const [store, own] of Map.groupBy(losses, (loss) => loss.store)) {
    const texts = own.map(({ message, foundMs }) => `${message} (found at ${new Date(foundMs).toISOString().slice(0, 19)}Z)`);
    findings.push({ code: 'backups-lost', subject: store, measured: texts.join('; ') });
  }
  return findings;
}

// Reports that the newest backup is stored, but falls short of its configuration.

const UNTRUSTED = 'it has no signature from a key in signing.trusted, so restores ignore it';

/** Any newer backup without a shortfall ends the finding, from any host. */
function evaluateShortfall({ newest, lastShortfall, inventory }: BackupFacts, nowMs: number): Finding[] {
  // The listing leaves out a backup without a trusted signature. One that is dated in the future would hide all others.
  const untrusted = inventory?.unsigned?.findLast((id) => (timeOfId(id) ?? Infinity) <= nowMs);
  // The daemon's own result comes first, because it also has what failed after the manifest was written.
  const candidates: (Shortfall | undefined)[] = [
    lastShortfall,
    newest && shortfallOf(newest),
    untrusted === undefined ? undefined : { id: untrusted, reasons: [UNTRUSTED] },
  ];
  const known = candidates.filter((each) => each !== undefined);
  const last = known.find(({ id }) => known.every((other) => other.id <= id));
  if (last === undefined || last.reasons.length === 0) return [];
  const measured = `backup ${last.id} is stored, but falls short: ${last.reasons.join('; ')}`;
  return [{ code: 'backup-failed', isShortfall: true, ...(last.lacksData === true && { lacksData: true }), measured }];
}

function shortfallOf({ id, shortfalls = [] }: Pick<InventoryBackup, 'id' | 'shortfalls'>): Shortfall {
  return { id, reasons: shortfalls.map(({ message }) => message), lacksData: lacksClientData(shortfalls) };
}

// Finds the stores that have received no backup for longer than `maxAge`, while other stores have.

const REMEDY = remedyWithNote(
  'Fix the store on the host that takes the backups: `etcd-warden config check --connect` shows the cause.',
  'The next backup that reaches every store clears this finding.',
);

export function evaluateRejections({ inventory, maxAgeMs }: BackupFacts, nowMs: number): Finding[] {
  const { stores = [], directories = [] } = inventory ?? {};
  return stores.flatMap(({ store, rejections = {} }): Finding[] => {
    const { recordedSinceMs, listedSinceMs } = rejections;
    // Each host may have its own directory under this name, so a listing of this one proves nothing.
    const sinceMs = directories.includes(store) ? recordedSinceMs : (listedSinceMs ?? recordedSinceMs);
    if (sinceMs === undefined || nowMs - sinceMs <= maxAgeMs) return [];
    const age = `${formatDurationShort(nowMs - sinceMs)}, the limit is ${formatDurationShort(maxAgeMs)}`;
    return [{ code: 'too-old', subject: store, measured: `store ${store} has received no backup for ${age}`, ...REMEDY }];
  });
}
