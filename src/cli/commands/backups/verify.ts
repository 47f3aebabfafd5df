import { loadIdentities } from '../../../archive/age/age.ts';
import { backupsFor, latestToVerify, newestFor } from '../../../catalog/choice.ts';
import { findBackup, nothingFound, periodOf } from '../../../catalog/find.ts';
import { idOfManifest } from '../../../catalog/unsigned.ts';
import { type OtherRestoreChoice, otherRestoreChoiceOf } from '../../../catalog/restore-latest.ts';
import type { Backup, Catalog, Anomaly } from '../../../catalog/types.ts';
import { ERRORS, errorDetails, type ErrorDetails, usageError } from '../../../errors.ts';
import { pushAll } from '../../../util/values.ts';
import { clusterText } from '../../../util/names.ts';
import { command } from '../../../util/quote.ts';
import type { Store } from '../../../store/types.ts';
import type { ChangeLogLine } from '../../../verify/change-log-result.ts';
import type { VerifiedFile } from '../../../verify/verify-file.ts';
import type { VerifyLine } from '../../../verify/verify.ts';
import { hintLine, labelled, type Text } from '../../output/text.ts';
import { legendOf } from '../../output/backups.ts';
import { type Column, table } from '../../output/table.ts';
import { checkOtherNames, settingsForFile, storesNamed, withBackups } from '../../selection.ts';
import { choiceOption, defineCommand, firstGiven, type CommandResult, type Invocation } from '../../command.ts';
import { COVERS_ALL_CLUSTERS } from '../../flags.ts';
import { isArchivedOn } from '../../../catalog/copies.ts';

const LEVELS = ['stored', 'content', 'proved'] as const;
type Level = (typeof LEVELS)[number];

const FLAGS = [
  ['--latest', 'verify the newest backup on each store, but an imported one only if there is no other (default)'],
  ['--all', 'verify every backup'],
  ['--store <name>', 'verify only the copies on this store'],
  ['--level <level>', 'stored, content or proved (default: the highest possible level)'],
  ['--repair-index', 'also rebuild the key index of each intact backup'],
] as const;

type VerifyInvocation = Invocation<typeof FLAGS>;

export const definition = defineCommand({
  description: `Re-reads backups from their stores, verifies them, and records the result in the stores.\nThere are three levels:\nstored: checks the checksum of the stored file. This needs no encryption key.\ncontent: also checks the checksum of the decrypted and decompressed snapshot.\nproved: also checks every page and record of the database, and compares its hash (HashKV) with the hash that members reported when the backup was taken. Without a recorded hash, the result is \`content\`.\nWithout an ID, the command also verifies the change log and its base backups. Damaged segments are marked, and no longer count for the recovery window.\nID can also be a file, such as ./snapshot.db.\n${COVERS_ALL_CLUSTERS} A backup ID needs its cluster.`,
  exitCodes: {
    1: 'not verified, not verified on every store, or not verified to the level that --level requires',
    12: 'the key for encrypted backups is wrong, or missing even though --level needs it; only the stored bytes were checked',
    13: 'a backup or the change log is damaged',
  },
  examples: [
    ['etcd-warden verify --latest', 'the newest backup and the change log, on every store'],
    ['etcd-warden verify --all --level stored --store s3', 'every backup on one store, without an encryption key'],
    ['etcd-warden verify ./snapshot.db', 'an etcdctl snapshot'],
  ],
  mainFlags: ['latest', 'all', 'store', 'level', 'from', 'identity-file', 'cluster'],
  options: FLAGS,
  shows: ['identity-file'],
  hasSideEffects: true,
  allClusters: ([id], { store }) => (id === undefined ? { load: 'heavy', output: 'each', needsBackups: true, store } : undefined),
  async run(invocation) {
    const { options } = invocation;
    const [reference] = invocation.arguments;
    const level = choiceOption(invocation, 'level', LEVELS);
    if ([reference, options.latest, options.all].filter((choice) => choice !== undefined).length > 1)
      throw usageError('specify only one of a backup ID, --latest and --all');
    const { isFileReference } = await import('../../../inspect/open.ts');
    if (reference !== undefined && isFileReference(reference)) return verifyPlainFile(reference, invocation, level);
    return verifyBackups(invocation, reference, level);
  },
});

async function verifyBackups(
  invocation: VerifyInvocation,
  reference: string | undefined,
  level: Level | undefined,
): Promise<CommandResult> {
  const { options, context } = invocation;
  const { loadCatalog } = await import('../../../catalog/load.ts');
  const { verifyCopy } = await import('../../../verify/verify.ts');
  const { verifyChangeLog } = await import('../../../verify/verify-change-log.ts');
  return withBackups(invocation, async ({ stores: all, cluster, settings, isNameSettled }) => {
    const stores = storesNamed(invocation, all);
    // Manifests are verified too, so they must not come from the cache. Any backup may match a time.
    const reread = options.all === true || periodOf(reference ?? '') !== undefined ? [''] : invocation.arguments;
    const catalog = await loadCatalog(stores, cluster, context, { except: invocation.arguments, reread });
    const { loadIdentitiesToVerify } = await import('../../../catalog/encryption-gate.ts');
    const identities = await loadIdentitiesToVerify(settings, catalog, stores, context.signal);
    const lines: Line[] = [];
    const unread: Anomaly[] = [];
    for (const store of stores) {
      const backups = selectBackups(catalog, store, reference, options.all === true);
      pushAll(unread, unusableManifestsOn(store, catalog, backups, reference, options.all === true));
      for (const backup of backups) {
        const line = await verifyCopy(backup, store, level ?? 'proved', identities, context);
        const index = options.repairIndex === true ? { index: await repairIndex(backup, line, store, identities, context) } : {};
        lines.push({ ...line, ...index });
      }
    }
    if (lines.length === 0) throw nothingFound(catalog, `there is no backup of ${clusterText(cluster)} to verify`);
    const isSingleBackup = reference !== undefined && reference !== 'latest';
    const request = { level: level ?? 'proved', identities, verified: lines, includesKnownDamage: true };
    const changes = isSingleBackup ? [] : await verifyChangeLog(stores, catalog, request, context);
    const withBases = [...lines, ...changes.flatMap(({ bases }) => bases)];
    const isLatest = !isSingleBackup && options.all !== true;
    if (isLatest) await checkOtherNames(invocation, { stores, catalog, isNameSettled }, 'note');
    const restoreLatest = isLatest
      ? await findOtherRestoreChoice(catalog, withBases, () => loadCatalog(stores, cluster, context))
      : undefined;
    const unreachable = catalog.unreachable.map(({ store, error }) => ({ store, message: error.message }));
    const unsigned = catalog.anomalies.filter(
      ({ kind, key, store }) => kind === 'not-signed' && lines.some((line) => line.store === store && line.id === idOfManifest(key)),
    );
    const notes = [
      ...unsigned.map(
        ({ store, key, detail }) =>
          `the data of ${idOfManifest(key)} on store ${store} was compared with a manifest that no trusted key has signed: ${detail}`,
      ),
      ...unreachable.map(({ store, message }) => `nothing was checked on store ${store}, which could not be listed: ${message}`),
      ...unread.map(
        ({ store, key, detail }) =>
          `${idOfManifest(key)} was not checked on store ${store}, because its manifest cannot be used: ${detail}`,
      ),
      ...restoreChoiceNotes(restoreLatest, withBases),
    ];
    return {
      exitCode: exitCodeOf(withBases, changes, level) || Number(unreachable.length + unread.length > 0),
      json: {
        cluster,
        results: lines,
        ...(changes.length === 0 ? {} : { changes }),
        ...(restoreLatest === undefined ? {} : { restoreLatest }),
        ...(unreachable.length === 0 ? {} : { unreachable }),
        ...(unread.length === 0
          ? {}
          : { unread: unread.map(({ store, key, detail }) => ({ id: idOfManifest(key), store, message: detail })) }),
      },
      text: [
        table(COLUMNS, withBases),
        legendOf(withBases.map((line) => line.outcome === 'ok' && line.level)),
        changeLogText(changes),
        labelled('note', notes),
      ],
    };
  });
}

/** Lists the stores again only if the results may have changed what a restore takes. */
async function findOtherRestoreChoice(
  listed: Catalog,
  lines: readonly VerifyLine[],
  listAgain: () => Promise<Catalog>,
): Promise<OtherRestoreChoice | undefined> {
  const restorableIds = new Set(backupsFor('restorable', listed.backups).map(({ id }) => id));
  const isUnchanged = lines.every(({ id, outcome }) => outcome !== 'failed' && restorableIds.has(id));
  // A listing that fails now must not cost the results.
  const catalog = isUnchanged ? listed : await listAgain().catch(() => undefined);
  const checked = catalog?.backups.filter((backup) => lines.some(({ id }) => id === backup.id));
  const newest = newestFor('verify', checked ?? []);
  return catalog && newest && otherRestoreChoiceOf(catalog, newest);
}

function restoreChoiceNotes(choice: OtherRestoreChoice | undefined, lines: readonly VerifyLine[]): string[] {
  if (choice === undefined) return [];
  const { id, message } = choice;
  if (id === undefined || lines.some((line) => line.id === id)) return [message];
  return [`${message}. To verify that backup: \`${command('etcd-warden', 'verify', id)}\``];
}

/** Selects per store, because the newest backup can differ between stores. */
function selectBackups(catalog: Catalog, store: Store, reference: string | undefined, all: boolean): readonly Backup[] {
  const here = catalog.backups.filter(({ copies }) => copies.some((copy) => copy.store === store.name && copy.manifest === 'present'));
  if (all) return here;
  if (reference === undefined || reference === 'latest') return latestToVerify(here);
  const { id } = findBackup(catalog, reference);
  return here.filter((backup) => backup.id === id);
}

/** Finds unusable manifests among the requested backups, so that a damaged or modified backup does not go unnoticed. */
function unusableManifestsOn(
  { name }: Store,
  catalog: Catalog,
  checked: readonly Backup[],
  reference: string | undefined,
  all: boolean,
): Anomaly[] {
  const { backups, anomalies } = catalog;
  const isWanted = (id: string): boolean => {
    if (all) return true;
    if (reference === undefined || reference === 'latest') return checked.every((backup) => backup.id < id);
    return id.startsWith(reference);
  };
  return anomalies.filter(({ store, key, kind }) => {
    const id = idOfManifest(key);
    if (store !== name || id === undefined || !isWanted(id)) return false;
    if (all && isArchivedOn(catalog, name, id)) return false;
    const backup = backups.find((each) => each.id === id);
    if (backup?.copies.some((copy) => copy.store === name && copy.manifest === 'present') === true) return false;
    // Without any signed manifest, the backup is ignored, and `list` reports it.
    return kind === 'unreadable-manifest' || (kind === 'not-signed' && backup !== undefined);
  });
}

type Line = VerifyLine & { readonly index?: { readonly outcome: 'built' | 'failed' | 'skipped'; readonly error?: ErrorDetails } };

/** Skips damaged copies, whose index would give wrong results. */
async function repairIndex(
  backup: Backup,
  { outcome }: VerifyLine,
  store: Store,
  identities: readonly string[] | undefined,
  context: VerifyInvocation['context'],
): Promise<NonNullable<Line['index']>> {
  if (outcome !== 'ok') return { outcome: 'skipped' };
  try {
    const { repairIndex: repair } = await import('../../../backup/key-index.ts');
    const { withNextBackupHeadroom } = await import('../../../platform/headroom/rule.ts');
    const built = await withNextBackupHeadroom(context.config, backup.manifest.cluster, { expectedBytes: 0 }, () =>
      repair(backup, store, identities, context),
    );
    return { outcome: built === undefined ? 'skipped' : 'built' };
  } catch (error) {
    context.signal.throwIfAborted();
    return { outcome: 'failed', error: errorDetails(error) };
  }
}

/** If `--level` was given, a verification that did not reach this level is a failure. */
function exitCodeOf(lines: readonly Line[], changes: readonly ChangeLogLine[], level: Level | undefined): number {
  const all = [...lines, ...changes];
  if (all.some(({ outcome }) => outcome === 'failed')) return 13;
  if (lines.some(({ files }) => files?.outcome === 'failed')) return 13;
  const withoutKey = level !== undefined && level !== 'stored' && all.some((line) => line.level === 'stored');
  if (withoutKey || all.some(({ code }) => code === 'key-missing')) return 12;
  const error = lines.find(({ index }) => index?.error !== undefined)?.index?.error;
  if (error !== undefined) return ERRORS[error.code].exit;
  if (lines.some(({ files }) => files !== undefined && files.outcome !== 'ok')) return 1;
  if (all.some(({ outcome }) => outcome === 'inconclusive')) return 1;
  return level === 'proved' && lines.some((line) => line.level !== 'proved') ? 1 : 0;
}

const REPAIR_HINT =
  '`etcd-warden copy --missing` replaces what another store has intact; otherwise run `etcd-warden backup`. `etcd-warden list` shows the remaining recovery window';

function changeLogText(changes: readonly ChangeLogLine[]): Text {
  if (changes.length === 0) return undefined;
  const needsRepair = changes.some(({ outcome, code }) => outcome === 'failed' || code === 'object-missing');
  return ['', 'change log:', table(CHANGE_LOG_COLUMNS, changes), needsRepair && hintLine(REPAIR_HINT)];
}

async function verifyPlainFile(
  path: string,
  { loaded, options, context }: VerifyInvocation,
  level: Level | undefined,
): Promise<CommandResult> {
  const misplaced = firstGiven(options, ['store', 'repairIndex']);
  if (misplaced !== undefined) throw usageError(`${misplaced} does not work with a file`, command('etcd-warden', 'verify', path));
  const { verifyFile } = await import('../../../verify/verify-file.ts');
  const found = await verifyFile(path, await loadIdentities(settingsForFile(loaded)), context);
  const unproved = level === 'proved' && found.outcome === 'ok';
  const reason = [found.reason, 'a file has no recorded member hash to compare with'].filter(Boolean).join('; ');
  const result: VerifiedFile = unproved ? { ...found, reason, code: 'unproved' } : found;
  return {
    exitCode: result.outcome === 'failed' ? 13 : unproved ? 1 : 0,
    json: result,
    text: [table(FILE_COLUMNS, [result]), contentsText(result)],
  };
}

/** Describes what a cluster restored from this file would contain besides its keys. */
function contentsText({ contents }: VerifiedFile): Text {
  if (contents === undefined) return undefined;
  const { storageVersion, members, leaseCount, authEnabled, users, roles } = contents;
  const names = (list: readonly string[]): string => list.join(', ') || 'none';
  return [
    '',
    `members: ${names(members)}`,
    `leases: ${leaseCount}`,
    `authentication: ${authEnabled ? 'on' : 'off'}; users: ${names(users)}; roles: ${names(roles)}`,
    storageVersion !== null && `storage version: ${storageVersion}`,
  ];
}

const COLUMNS: readonly Column<Line>[] = [
  { title: 'ID', value: 'id' },
  { title: 'STORE', value: 'store' },
  { title: 'LEVEL', value: 'level' },
  { title: 'RESULT', value: 'outcome' },
  { title: 'SIZE', type: 'bytes', value: 'bytes' },
  { title: 'KEYS', type: 'number', spare: 1, value: 'keyCount' },
  { title: 'FILES', value: ({ files }) => files?.outcome },
  { title: 'INDEX', value: ({ index }) => index?.outcome },
  {
    title: 'REASON',
    wrap: true,
    value: ({ reason, files, index }) => [reason, files?.reason, index?.error?.message].filter(Boolean).join('; '),
  },
];

const CHANGE_LOG_COLUMNS: readonly Column<ChangeLogLine>[] = [
  { title: 'STORE', value: 'store' },
  { title: 'LEVEL', value: 'level' },
  { title: 'RESULT', value: 'outcome' },
  { title: 'SEGMENTS', type: 'number', value: 'segments' },
  { title: 'SIZE', type: 'bytes', value: 'bytes' },
  { title: 'REASON', wrap: true, value: 'reason' },
];

const FILE_COLUMNS: readonly Column<VerifiedFile>[] = [
  { title: 'FILE', value: 'file' },
  { title: 'LEVEL', value: 'level' },
  { title: 'RESULT', value: 'outcome' },
  { title: 'SIZE', type: 'bytes', value: 'bytes' },
  { title: 'KEYS', type: 'number', value: 'keyCount' },
  { title: 'REVISION', type: 'number', value: 'revision' },
  { title: 'COMPACTED', type: 'number', value: 'compactRevision' },
  { title: 'HASH', type: 'number', value: 'hash' },
  { title: 'REASON', wrap: true, value: 'reason' },
];
