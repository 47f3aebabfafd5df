/** Turns the flags of `recover --statefulset` into a request, and into the flags of its helper pods. */
import { refused, usageError } from '../../../errors.ts';
import { parseReference } from '../../../platform/statefulset/workload.ts';
import type { ExportRequest } from '../../../recover/statefulset/export.ts';
import type { HelperSettings } from '../../../recover/statefulset/helpers.ts';
import type { FoundSet, SessionRequest } from '../../../recover/statefulset/session.ts';
import { parseOwner } from '../../../restore/build/directory/location.ts';
import { durationOption, firstGiven } from '../../command.ts';
import { printNote } from '../../output/terminal.ts';
import { parseRestoreOptions } from '../../restore/options.ts';
import { readPortableSource } from '../../../restore/flows/portable-source.ts';
import { jobInputOf, membersFor } from '../../restore/statefulset.ts';
import { configuredStores, settingsForFile } from '../../selection.ts';
import { asRestore, namedSourceOf, SOURCE_OPTIONS } from '../call.ts';
import type { RecoverInvocation } from '../flags.ts';
import { readSpecialKind } from '../../../disk/special-file.ts';

type Option = keyof RecoverInvocation['options'];

const HOST_OPTIONS = [
  'join',
  'survivor',
  'manifest',
  'etcd',
  'etcdutl',
  'newCa',
  'nodeName',
  'apiserverAdvertiseAddress',
  'criSocket',
] as const;

const NOT_FOR_EXPORT = ['undo', 'dryRun', 'lost', 'latest', 'at', 'revision', 'onto', 'salvage', 'only', 'without'] as const;

/** The helper pods get these options as the operator gave them. */
const FORWARDED: readonly string[] = [
  ...SOURCE_OPTIONS,
  ...(['store', 'salvage', 'acceptMissingWrites', 'acceptSuspect', 'acceptUnsigned', 'degraded', 'timeout'] satisfies Option[]),
  'acceptNoAuth' satisfies Option,
  ...(['bumpRevision', 'markCompacted', 'bump', 'keepLeaderKeys', 'only', 'without', 'defragmented', 'etcdVersion'] satisfies Option[]),
];

/** @throws WardenError `usage` */
export function refuseHostFlags({ options }: RecoverInvocation): void {
  const isExport = options.export !== undefined;
  const misplaced = firstGiven(options, isExport ? HOST_OPTIONS : [...HOST_OPTIONS, 'fromWalDir']);
  if (misplaced !== undefined) throw usageError(`--statefulset does not work with ${misplaced}`, 'one run recovers all pods');
}

/** @throws WardenError `usage` */
export function sessionRequestOf(invocation: RecoverInvocation): SessionRequest {
  const { options, output } = invocation;
  const isExport = options.export !== undefined;
  refuseHostFlags(invocation);
  if (options.image !== undefined && options.baseImage !== undefined) throw usageError('specify either --image or --base-image, not both');
  const { namespace, name } = parseReference('statefulset', options.statefulset ?? '');
  return {
    kubeContext: options.context,
    namespace,
    name,
    command: {
      mode: options.undo === true ? 'undo' : 'recover',
      named: namedSourceOf(invocation),
      lost: options.lost ?? [],
      wanted: options.fromDataDir ?? options.member,
      acceptsNoAuth: options.acceptNoAuth,
    },
    isReadOnly: options.dryRun === true || isExport,
    timeoutMs: durationOption(invocation, 'timeout', 1),
    width: output.errWidth,
    readSettings: (found) => readSettings(invocation, found),
    warn: (message) => printNote(output, message, 'warning'),
  };
}

/** @throws WardenError `usage` */
export async function readExportRequest({
  options,
  arguments: args,
}: Pick<RecoverInvocation, 'options' | 'arguments'>): Promise<ExportRequest | undefined> {
  const file = options.export;
  if (file === undefined) return undefined;
  const misplaced = args[0] ?? firstGiven(options, NOT_FOR_EXPORT);
  if (misplaced !== undefined) throw usageError(`--export does not work with ${misplaced}`, 'it only saves data that was moved aside');
  const isStdout = (await readSpecialKind(file)) === 'standard output';
  if (file === '' || isStdout) throw usageError('--export needs the name of a file', 'for example: --export old.db');
  const [, volume, dataDir] = /^([^:]+):(\/.*?)\/*$/.exec(options.fromDataDir?.trim() ?? '') ?? [];
  if (volume === undefined || dataDir === undefined)
    throw usageError('--export also needs --from-data-dir PVC:PATH', 'a recovery prints where the old data is in this form');
  return { file, volume, dataDir, walDir: options.fromWalDir };
}

async function readSettings(invocation: RecoverInvocation, found: FoundSet): Promise<HelperSettings> {
  const { options, loaded, context } = invocation;
  const { set, warden } = found;
  const withoutDisk = { ...options, fromDataDir: undefined, fromWalDir: undefined, onto: undefined, salvage: undefined };
  const restore = asRestore({ ...invocation, options: withoutDisk });
  const parsed = parseRestoreOptions(restore, undefined, '');
  const known = parsed.members.initialCluster ?? found.initialCluster;
  const { members, initialCluster } = membersFor({ ...parsed, members: { ...parsed.members, initialCluster: known } }, set);

  // An etcd-warden container has its own stores.
  const { from, cluster } = loaded.selected;
  const stores = from.length === 0 && warden === undefined ? configuredStores(loaded) : from;
  const portable = await readPortableSource(restore, settingsForFile(loaded), { stores, cluster, isEncrypted: false });
  const local = portable.stores.find((each) => each.type === 'local');
  if (local !== undefined)
    throw refused(`the pods cannot read ${local.path}, a directory on this host`, 'name a bucket with --from; `etcd-warden copy` fills it');

  const owner = options.owner === undefined ? undefined : await parseOwner(options.owner, context.signal);
  const forwarded = Object.fromEntries(Object.entries(options).filter(([key]) => FORWARDED.includes(key)));
  return {
    input: { ...jobInputOf(restore, { set, warden }, portable), members, owner },
    images: { own: options.image?.trim() || undefined, base: options.baseImage?.trim() || undefined },
    request: { initialCluster, arguments: invocation.arguments, options: forwarded },
  };
}
