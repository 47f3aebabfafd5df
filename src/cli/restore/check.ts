/** Implements `restore --check`, which compares the members with the restore record. */
import { restoreRecordsIn } from '../../catalog/generations/announcements.ts';
import { readSmallFile } from '../../config/load/file-access.ts';
import { asError, WardenError } from '../../errors.ts';
import { accessOf } from '../../etcd/client/access.ts';
import { decodeRestoreRecord, RESTORE_RECORD_MAX_BYTES, type RestoreRecord } from '../../format/restore-record.ts';
import { findRecordFile, RECORD_SUFFIX } from '../../platform/attempts/read.ts';
import { checkRestored } from '../../restore/check/check.ts';
import { findRestoreRecord } from '../../restore/check/probe.ts';
import { findServingOldMembers, withOldMembers } from '../../restore/check/members.ts';
import { checkQuotas } from '../../restore/check/quota.ts';
import { clusterOf } from '../../store/stores.ts';
import { compareNames, pushAll } from '../../util/values.ts';
import { plural } from '../../util/words.ts';
import { pick } from '../output/json.ts';
import { type Column, table } from '../output/table.ts';
import { labelled } from '../output/text.ts';
import { chosenCluster, withCatalog } from '../selection.ts';
import { durationOption, type CommandResult } from '../command.ts';
import type { RestoredCheck, RestoredMember } from '../../restore/check/types.ts';
import type { RestoreInvocation } from './flags.ts';

const CHECK_TIMEOUT_MS = 60_000;
const EXIT_CODES = { restored: 0, agreed: 3, waiting: 1, inconclusive: 1, 'no-space': 1, differs: 13, 'old-members': 14 } as const;

export async function check(invocation: RestoreInvocation): Promise<CommandResult> {
  const { loaded, context } = invocation;
  const { signal, progress } = context;
  const cluster = clusterOf(context.config, chosenCluster(loaded));
  // Without a value, `--check` is `true` and means the configured endpoints.
  const endpoints = (typeof invocation.options.check === 'string' ? invocation.options.check : '')
    .split(/[\s,]+/)
    .filter((each) => each !== '');
  const access = { ...accessOf(cluster), ...(endpoints.length === 0 ? {} : { endpoints }) };
  const timeoutMs = durationOption(invocation, 'timeout') ?? CHECK_TIMEOUT_MS;
  const started = performance.now();
  const path = invocation.options.record;
  const record =
    path === undefined
      ? await findRestoreRecord({ records: await loadRecords(invocation, cluster.restore.dataDir), access, signal, progress, timeoutMs })
      : await readRecord(path);
  const remainingMs = Math.max(0, timeoutMs - (performance.now() - started));
  const compared = await checkRestored({
    compareRecord: record,
    access,
    keyPrefix: cluster.keyPrefix,
    signal,
    progress,
    timeoutMs: remainingMs,
  });
  const dataDir = path?.endsWith(RECORD_SUFFIX) === true ? path.slice(0, -RECORD_SUFFIX.length) : invocation.options.dataDir;
  const configured = context.config.file === undefined ? [] : cluster.endpoints;
  const [result, oldMembers] = await Promise.all([
    checkQuotas(compared, access, cluster.maintenance.metrics, signal),
    findServingOldMembers({ record, access, configured, dataDir }, signal),
  ]);
  const isAccepted = invocation.options.acceptOldMembers === true;
  return checkCommandResult(record, isAccepted ? result : withOldMembers(result, oldMembers), oldMembers);
}

/** Loads the restore records from the file next to the data directory and from the stores. */
async function loadRecords(invocation: RestoreInvocation, configured: string | undefined): Promise<RestoreRecord[]> {
  const dataDir = invocation.options.dataDir ?? configured;
  const records: RestoreRecord[] = [];
  if (dataDir !== undefined) {
    const localRecord = await readRecord(`${dataDir.replace(/\/+$/u, '')}.restore.json`).catch((error: unknown) => {
      if (error instanceof WardenError && error.code === 'nothing-found') return undefined;
      throw error;
    });
    if (localRecord !== undefined) records.push(localRecord);
  }
  try {
    await withCatalog(invocation, async ({ catalog }) => {
      pushAll(records, restoreRecordsIn(catalog.facts));
      return {};
    });
  } catch (error) {
    if (records.length === 0) throw withFileHint(error);
    invocation.context.logger.warn({ error: asError(error) }, 'the restore record could not be read from the stores');
  }
  if (records.length > 0) return records;
  throw new WardenError('nothing-found', 'no restore record was found in the stores or next to the data directory', {
    hint: 'each restore writes NAME.restore.json next to the data directory NAME: pass its path with --record',
  });
}

/** The record file may exist even if there is no store. */
function withFileHint(error: unknown): unknown {
  if (!(error instanceof WardenError) || (error.code !== 'usage' && error.code !== 'nothing-found')) return error;
  const hint = 'add --record with the path of the restore record, NAME.restore.json next to the data directory';
  return new WardenError(error.code, error.message, { hint: [hint, error.hint].filter(Boolean).join('; or '), cause: error });
}

async function readRecord(path: string): Promise<RestoreRecord> {
  let bytes: Buffer;
  try {
    bytes = readSmallFile(await findRecordFile(path), 'a restore record', RESTORE_RECORD_MAX_BYTES);
  } catch (cause) {
    const errno = (cause as NodeJS.ErrnoException).code;
    const code = errno === undefined ? 'usage' : errno === 'ENOENT' ? 'nothing-found' : 'disk-failed';
    throw new WardenError(code, `the restore record ${path} cannot be read: ${asError(cause).message}`, {
      hint: 'each restore writes NAME.restore.json next to the data directory NAME',
      cause,
    });
  }
  try {
    return decodeRestoreRecord(bytes);
  } catch (cause) {
    if (!(cause instanceof WardenError)) throw cause;
    // Exit code 13 would mean that the cluster failed verification.
    const code = cause.code === 'manifest-invalid' ? 'usage' : cause.code;
    throw new WardenError(code, `${path} is not a valid restore record: ${cause.message}`, { hint: cause.hint, cause });
  }
}

function checkCommandResult(record: RestoreRecord, result: RestoredCheck, warnings: readonly string[]): CommandResult {
  const { outcome, members, reasons, notes } = result;
  const byName = members.toSorted((a, b) => compareNames(a.name, b.name));
  return {
    exitCode: EXIT_CODES[outcome],
    json: {
      outcome,
      ...pick(record, 'clusterId', 'revision', 'compactRevision', 'hash'),
      restored: record.time,
      backup: record.source.backup ?? null,
      members: members.map((member) =>
        pick(member, 'id', 'name', 'endpoint', 'version', 'revision', 'compactRevision', 'hash', 'asRecorded', 'tookMs'),
      ),
      reasons,
      notes,
      warnings,
    },
    text: [
      headline(record, result),
      '',
      table(COLUMNS, byName),
      '',
      reasons.map((reason) => `  ${reason}`),
      outcome === 'waiting' && [
        'hint: wait longer with --timeout; the hashes are compared only when all members respond',
        `hint: if a member's log shows "cluster ID mismatch", a member was restored with a different --attempt`,
      ],
      notes.map((note) => `  note: ${note}`),
      labelled('warning', warnings),
      outcome === 'old-members' &&
        'hint: stop those members, and run the check again. If this cluster is a clone, and the original must keep running, add --accept-old-members',
    ],
  };
}

function headline({ clusterId, revision, source }: RestoreRecord, { outcome, members }: RestoredCheck): string {
  const cluster = `cluster ${clusterId}`;
  const from = source.backup === undefined ? '' : ` from ${source.backup}`;
  const all = plural(members.length, 'the member', `all ${members.length} members`);
  const isHashed = members.some(({ asRecorded }) => asRecorded !== undefined);
  const later = !isHashed
    ? ''
    : members.some((member) => BigInt(member.revision ?? 0) > BigInt(revision))
      ? '; there have been further changes since then, by clients, by an etcd-warden daemon, or because leases expired'
      : '';
  switch (outcome) {
    case 'restored':
      return `restored: ${all} of ${cluster} ${plural(members.length, 'has', 'have')} ${isHashed ? 'exactly ' : ''}the restored data${from}, revision ${revision}${later}`;
    case 'agreed':
      return `${cluster}: the members agree with each other. The cluster has changed since the restore, so the restored data can no longer be compared`;
    case 'no-space':
      return `${cluster} is NOT READY: it has the restored data, but will reject every write`;
    case 'old-members':
      return `${cluster} is NOT READY: members of the old cluster still serve clients`;
    case 'waiting':
      return `${cluster} is NOT READY: some members have not responded yet`;
    case 'inconclusive':
      return `${cluster}: the data could not be compared`;
    case 'differs':
      return `${cluster} is WRONG: do not let clients connect`;
  }
}

const COLUMNS: readonly Column<RestoredMember>[] = [
  { title: 'MEMBER', value: 'name' },
  { title: 'ID', value: 'id' },
  { title: 'ENDPOINT', value: 'endpoint' },
  { title: 'VERSION', value: 'version' },
  { title: 'REVISION', type: 'number', value: 'revision' },
  { title: 'HASH', type: 'number', value: 'hash' },
  { title: 'AS RESTORED', value: ({ asRecorded }) => (asRecorded === undefined ? undefined : asRecorded ? 'yes' : 'NO') },
];
