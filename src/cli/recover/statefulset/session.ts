/** Opens a StatefulSet for `recover`: checks it and the permissions, takes the lock, and cleans up afterwards. */
import { randomBytes } from 'node:crypto';
import { asError, usageError, WardenError } from '../../../errors.ts';
import { listOf, partOf, textOf } from '../../../kubernetes/manifest-draft.ts';
import type { JsonObject } from '../../../kubernetes/types.ts';
import { Kubectl, nameOf, type Permission } from '../../../platform/statefulset/kubectl.ts';
import { type EtcdStatefulSet, findEtcd } from '../../../platform/statefulset/read.ts';
import { HELPER_LABEL } from '../../../recover/statefulset/helper-manifest.ts';
import { Helpers } from '../../../recover/statefulset/helpers.ts';
import { JournalStore, type PodJournal } from '../../../recover/statefulset/journal.ts';
import { parseOwner } from '../../../restore/directory/owner.ts';
import { refused } from '../../../restore/errors.ts';
import type { PodMember } from '../../../restore/plan/statefulset/types.ts';
import { command } from '../../../util/quote.ts';
import { closest } from '../../../util/suggestions.ts';
import type { CommandResult } from '../../command.ts';
import { printNote } from '../../output/terminal.ts';
import { parseRestoreOptions } from '../../restore/options.ts';
import { readPortableSource } from '../../restore/portable-flags.ts';
import { contentsOf, jobInputOf, membersFor } from '../../restore/statefulset.ts';
import { configuredStores, settingsForFile } from '../../selection.ts';
import { asRestore, SOURCE_OPTIONS, stepProgressOf } from '../call.ts';
import type { RecoverInvocation } from '../flags.ts';

export interface Session {
  /** Its signal also aborts if the lock is lost. */
  readonly invocation: RecoverInvocation;
  readonly kubectl: Kubectl;
  readonly set: EtcdStatefulSet;
  readonly members: readonly PodMember[];
  readonly initialCluster: string;
  readonly helpers: Helpers;
  readonly store: JournalStore;
  /** Of the last recovery of this StatefulSet. */
  readonly journal: PodJournal | undefined;
}

type Option = keyof RecoverInvocation['options'];

const CLEAN_UP_TIMEOUT_MS = 20_000;
/** The helper pods get these options as the operator gave them. */
const FORWARDED: readonly string[] = [
  ...SOURCE_OPTIONS,
  ...(['store', 'salvage', 'acceptSuspect', 'acceptUnsigned', 'degraded', 'timeout'] satisfies Option[]),
  ...(['bumpRevision', 'markCompacted', 'bump', 'only', 'without', 'defragmented', 'etcdVersion'] satisfies Option[]),
];
const PERMISSIONS = Object.entries({
  'statefulsets.apps': ['get', 'patch'],
  pods: ['get', 'list', 'watch', 'create', 'delete'],
  'pods/exec': ['create'],
  persistentvolumeclaims: ['get'],
  configmaps: ['get', 'create', 'patch', 'delete'],
}).flatMap(([resource, verbs]) => verbs.map((verb): Permission => [verb, resource]));

export async function withSession(given: RecoverInvocation, work: (session: Session) => Promise<CommandResult>): Promise<CommandResult> {
  const { options, output } = given;
  const [namespace, name] = parseReference(options.statefulset!);
  given.context.progress({ step: 'look', message: `reading the StatefulSet ${name}` });
  const kubectl = await Kubectl.open(options.context, namespace, given.context.signal);
  await requirePermissions(kubectl, PERMISSIONS, given.context.signal);
  const ended = new AbortController();
  const store = new JournalStore(kubectl, name, AbortSignal.any([given.context.signal, ended.signal]));
  const { signal } = store;
  const invocation = { ...given, context: { ...given.context, signal, progress: stepProgressOf(given) } };
  const cleanUps: ((signal: AbortSignal) => Promise<unknown>)[] = [(late) => store.unlock(late)];
  try {
    if (options.dryRun !== true) await store.lock(invocation.context.progress);
    const { set, objects } = await readObjects(kubectl, name, signal);
    const stored = await store.read();
    const journal = stored?.uid === partOf(set.object, 'metadata', 'uid') ? stored : undefined;
    const restore = asRestore({ ...invocation, options: { ...options, fromDataDir: undefined, onto: undefined, salvage: undefined } });
    const settings = settingsForFile(given.loaded);
    const parsed = parseRestoreOptions(restore, undefined, '');
    const known = parsed.members.initialCluster ?? (set.replicas === 0 ? journal?.initialCluster : undefined);
    const { members, initialCluster } = membersFor({ ...parsed, members: { ...parsed.members, initialCluster: known } }, set);
    const contents = contentsOf(objects, set, options.image);
    const { from, cluster } = given.loaded.selected;
    const stores = from.length > 0 ? from : contents.warden === undefined ? configuredStores(given.loaded) : [];
    const portable = await readPortableSource(restore, settings, { stores, cluster, isEncrypted: false });
    const local = portable.stores.find((each) => each.type === 'local');
    if (local !== undefined)
      throw refused(
        `the pods cannot read ${local.path}, a directory on this host`,
        'name a bucket with --from; `etcd-warden copy` fills it',
      );
    const filesSecret = `${name}-recover-${randomBytes(3).toString('hex')}`;
    const owner = options.owner === undefined ? undefined : await parseOwner(options.owner, signal);
    const input = { ...jobInputOf(restore, contents, portable), members, owner, filesSecret };
    const forwarded = Object.fromEntries(Object.entries(options).filter(([key]) => FORWARDED.includes(key)));
    const helpers = new Helpers(kubectl, input, { initialCluster, arguments: given.arguments, options: forwarded }, invocation.context);
    if (options.dryRun !== true) await helpers.removeEarlier();
    if (input.files.length > 0) {
      const files = input.files.map(({ key, path }) => `--from-file=${key}=${path}`);
      const secret = await kubectl.json(['create', 'secret', 'generic', filesSecret, ...files, '--dry-run=client'], { signal });
      cleanUps.unshift((late) => kubectl.run(['delete', 'secret', filesSecret, '--ignore-not-found', '--wait=false'], { signal: late }));
      const metadata = { name: filesSecret, labels: { [HELPER_LABEL]: name } };
      await kubectl.run(['create', '-f', '-'], { signal, input: { ...secret, metadata } });
    }
    cleanUps.unshift((late) => helpers.closeAll(late));
    const isRepeated = journal?.state === 'running' && options.lost?.join() === journal.lostAs.join();
    const lost = isRepeated ? [...journal.rebuild.lost, ...journal.lostAs.filter((word) => /^[0-9a-f]{12,16}$/i.test(word))] : options.lost;
    return await work({
      invocation: { ...invocation, options: { ...options, lost } },
      kubectl,
      set,
      members,
      initialCluster,
      helpers,
      store,
      journal,
    });
  } finally {
    ended.abort();
    for (const cleanUp of cleanUps) {
      const failure = await cleanUp(AbortSignal.timeout(CLEAN_UP_TIMEOUT_MS)).catch(asError);
      if (failure instanceof Error) printNote(output, `the next run cleans up after this one: ${failure.message}`, 'warning');
    }
  }
}

/** Accepts NAME and NAMESPACE/NAME, also with the type as kubectl prints it. */
function parseReference(text: string): readonly [namespace: string | undefined, name: string] {
  const parts = /^(?:(?!(?:sts|statefulsets?)\/)([a-z0-9-]+)\/)?(?:(?:sts|statefulsets?)(?:\.apps)?\/)?([a-z0-9][a-z0-9.-]*)$/.exec(
    text.trim().toLowerCase(),
  );
  if (parts === null)
    throw usageError(`--statefulset must be NAMESPACE/NAME, not ${JSON.stringify(text)}`, '`kubectl get statefulsets -A` lists them');
  return [parts[1], parts[2]!];
}

/** @throws WardenError `refused` */
export async function requirePermissions(kubectl: Kubectl, permissions: readonly Permission[], signal: AbortSignal): Promise<void> {
  const denied = await kubectl.findDenied(permissions, signal);
  if (denied.length === 0) return;
  throw refused(
    `this context lacks these permissions in the namespace ${kubectl.namespace}: ${denied.join(', ')}`,
    'use a context that has them; docs/recovery-statefulset.md lists all',
  );
}

async function readObjects(kubectl: Kubectl, name: string, signal: AbortSignal): Promise<{ set: EtcdStatefulSet; objects: JsonObject[] }> {
  // They only provide the image and the stores, which flags can name too.
  const listing = ['deployments', 'cronjobs', 'statefulsets'].map((type) => kubectl.get([type], signal).catch(() => []));
  const [[object], ...lists] = await Promise.all([kubectl.get([`statefulset/${name}`], signal), ...listing]);
  if (object === undefined) {
    const near = closest(name, lists.at(-1)!.map(nameOf));
    throw new WardenError('usage', `the namespace ${kubectl.namespace} has no StatefulSet ${name} (context ${kubectl.context})`, {
      hint: near === undefined ? '`kubectl get statefulsets -A` lists them' : `did you mean ${near}?`,
    });
  }
  const owner = listOf(partOf(object, 'metadata', 'ownerReferences')).find((each) => partOf(each, 'controller') === true);
  if (owner !== undefined)
    throw refused(
      `the StatefulSet ${name} belongs to the ${textOf(partOf(owner, 'kind'))} ${textOf(partOf(owner, 'name'))}, whose operator would undo every step`,
      `use the recovery of that operator. It can take a backup as a file: \`${command('etcd-warden', 'export', 'latest', 'snapshot.db')}\``,
    );
  const { container } = findEtcd([object]);
  const references = [
    ...listOf(container['envFrom']).map((each) => partOf(each, 'configMapRef', 'name')),
    ...listOf(container['env']).map((each) => partOf(each, 'valueFrom', 'configMapKeyRef', 'name')),
  ];
  const configMaps = await kubectl.get(
    [...new Set(references.flatMap((each) => textOf(each) || []))].map((each) => `configmap/${each}`),
    signal,
  );
  // The sidecar of another StatefulSet has the stores of another etcd.
  return { set: findEtcd([object, ...configMaps]), objects: lists.slice(0, -1).flat() };
}
