/** Decides everything about a restore before anything is written: the backup, the new cluster, and all reasons to refuse. */
import type { JobContext } from '../../context.ts';
import { refused, type WardenError } from '../../errors.ts';
import { hex } from '../../etcd/ids.ts';
import { requireKnownSchema } from '../../mvcc/schema.ts';
import { listInstances } from '../../platform/instances/list.ts';
import { PLATFORM_TABLE } from '../../platform/platform-table.ts';
import { command } from '../../util/quote.ts';
import { HOUR_MS } from '../../util/units.ts';
import { DEFAULT_REVISION_BUMP } from '../build/database/revision-bump.ts';
import { parseOwner } from '../build/directory/location.ts';
import { refuseControlCharacters } from '../build/identity.ts';
import { requireLocalMember, resolveMembers } from '../build/targets.ts';
import { readInstalledEtcdVersion } from '../build/versions.ts';
import { chooseMinor, type ChosenMinor } from '../build/release.ts';
import { findHigherBump, findRun, refuseEndOfHistory } from './bump.ts';
import { checkDraft, type CheckedDraft } from './checks.ts';
import { chooseMembers } from './choose-members.ts';
import { draftRestore, identityOf, type RestoreChoices, type RestoreDraft } from './draft.ts';
import { searchLeases } from './leases.ts';
import { hasAuthentication, type PlannedBuild, rejectsOldTokens } from './old-tokens.ts';
import { type OpenedSource, openSource } from './open-source.ts';
import { isPlan } from './purpose.ts';
import type { PreparedRestore, RestoreInputs, RestoreOptions } from './types.ts';

export type { PreparedRestore, RestoreInputs, RestoreOptions };

/**
 * Returns the refusals of the checks instead of throwing them, so that a plan can show them all. The caller must close the result.
 * @throws WardenError for invalid options, or if there is no such backup
 */
export async function prepareRestore(options: RestoreOptions, inputs: RestoreInputs, context: JobContext): Promise<PreparedRestore> {
  validateOptions(options);
  // Start `etcd --version` now, because it takes a moment. It is awaited below, unless another error comes first.
  const installedVersion = readInstalledEtcdVersion(context.signal);
  installedVersion.catch(() => undefined);
  const owner = options.owner === undefined ? undefined : await parseOwner(options.owner, context.signal);

  const opened = await openSource(options, inputs, context);
  try {
    const withInstances = { ...inputs, instances: inputs.instances ?? (await listInstances(context.signal)) };
    const minor = await chooseEtcdRelease(options, opened, installedVersion);
    const leases = await searchLeases(options, opened, { ...inputs, stores: opened.stores ?? inputs.stores }, context);
    const members = await chooseMembers(options, opened, withInstances, context.signal);
    const { draft, checked } = await draftNewRestore({ options, opened, members, minor, owner, leases }, withInstances, context);
    return {
      ...checked,
      request: draft.request,
      givenToken: draft.options.token,
      rejectsOldTokens: makesBump(draft) && rejectsOldTokens(plannedBuildOf(draft), checked.known),
      platform: draft.locations.platform,
      clusterIds: draft.clusterIds,
      replacement: members.replacement,
      minor,
      chosen: opened.chosen,
      survivor: opened.survivor,
      passedOver: opened.passedOver ?? [],
      warnings: opened.warnings ?? [],
      summary: opened.summary,
      logins: opened.logins ?? opened.summary?.logins,
      leases,
      close: () => opened.source.close(),
    };
  } catch (error) {
    await opened.source.close();
    throw error;
  }
}

/** Reports invalid options before anything is opened. */
function validateOptions({ purpose, members, source, dataDir, walDir }: RestoreOptions): void {
  const resolved = resolveMembers(members);
  if (!isPlan(purpose)) requireLocalMember(resolved);

  const file = 'file' in source ? source.file : undefined;
  for (const path of [file, dataDir, walDir]) {
    if (path !== undefined) refuseControlCharacters(path, 'the path');
  }
}

/** Chooses the etcd release for which the data directories are written. */
async function chooseEtcdRelease(
  options: RestoreOptions,
  { source, summary }: OpenedSource,
  installedVersion: ReturnType<typeof readInstalledEtcdVersion>,
): Promise<ChosenMinor> {
  const manifest = source.backup?.manifest;
  requireKnownSchema(summary?.head ?? manifest ?? {}, 'a data directory');
  const installed = await installedVersion;
  return chooseMinor({ requested: options.etcdVersion, backup: manifest?.etcdVersion, head: summary?.head, installed });
}

// Sets a restore apart from earlier ones. The same command always builds the same cluster ID, so that several hosts form
// one cluster. But if that cluster has run, a forgotten member would join with other data, and its clients have seen its
// revisions. The restore then needs a higher bump, another attempt or another token.

interface Chosen {
  readonly draft: RestoreDraft;
  readonly checked: CheckedDraft;
}

interface NewAttempt {
  readonly options: RestoreOptions;
  /** Why the given options do not work. */
  readonly reason: string;
}

/** A single member and a plan choose the new flags. One of several members refuses, because all hosts must use the same. */
async function draftNewRestore(choices: RestoreChoices, inputs: RestoreInputs, context: JobContext): Promise<Chosen> {
  const draftAndCheck = async (options: RestoreOptions): Promise<Chosen> => {
    const draft = await draftRestore({ ...choices, options }, inputs, context);
    return { draft, checked: await checkDraft(draft, inputs, context) };
  };
  const { options, members } = choices;
  const first = await draftAndCheck(options);
  // `recover` has a random token, and chooses its bump later.
  if (options.purpose.kind === 'recovery') return first;

  const mayChoose = isPlan(options.purpose) || members.initialCluster.size === 1;
  const next = findNewAttempt(first, mayChoose);
  const historyRefusal = findHistoryRefusal(first.draft, next?.options ?? options);
  if (historyRefusal !== undefined) return adding(first, { refusals: [historyRefusal] });
  if (next === undefined) return adding(first, { notes: sameRestoreNotes(first, context.now()) });

  const flags = changedFlagsOf(options, next.options);
  if (mayChoose)
    return adding(await draftAndCheck(next.options), { notes: [`the restore uses \`${command(...flags)}\`, because ${next.reason}`] });
  const hint = `add \`${command(...flags)}\` to the \`restore\` of every host, also of those that are done`;
  const here = inputs.rerun === undefined ? '' : `. On this host, run \`${inputs.rerun(...flags)}\``;
  return adding(first, { refusals: [refused(next.reason, `${hint}${here}`)] });
}

function adding({ draft, checked }: Chosen, { refusals = [], notes = [] }: Partial<Pick<CheckedDraft, 'refusals' | 'notes'>>): Chosen {
  return { draft, checked: { ...checked, refusals: [...checked.refusals, ...refusals], notes: [...checked.notes, ...notes] } };
}

/** @param mayChoose the result is used without the operator, so it keeps a bump that the operator has given */
function findNewAttempt({ draft, checked: { known, running } }: Chosen, mayChoose: boolean): NewAttempt | undefined {
  const { request, opened } = draft;
  // A host that is late joins the running members with their IDs and revision, unless it has already run with them.
  const ownDisks = known.filter((each) => each.kind === 'disk' && each.isOfPeer !== true);
  const isLateHost = !mayChoose && running.running && findRun(ownDisks, request.cluster) === undefined;
  if (isLateHost) return undefined;

  const source = revisionReached({ ...opened, request });
  let next: NewAttempt | undefined;
  for (;;) {
    const options = next?.options ?? draft.options;
    const { cluster, content } = identityOf({ ...draft, options });
    const run = findRun(known, cluster, options.token !== undefined);
    const isDefaultBump = content.bump === 'auto' && makesBump(draft);
    const repeatedBump = run !== undefined && !mayChoose && typeof content.bump === 'object' ? content.bump.by : undefined;
    const higher = isDefaultBump || repeatedBump !== undefined ? findHigherBump(known, source, cluster, repeatedBump) : undefined;
    const bumped = higher === undefined ? options : { ...options, content: { ...options.content, bump: { by: higher.by } } };
    if (isDefaultBump && higher !== undefined) {
      const reason = `the default bump leads to revision ${source + DEFAULT_REVISION_BUMP}, but ${higher.reason}, so watchers could miss writes`;
      next = { options: bumped, reason };
    } else if (run === undefined) return next;
    else {
      const reason = `these flags build cluster ${hex(cluster.clusterId)} again, which has already run, as ${run.place} shows. A member of that run could join with other data`;
      next = { options: withOtherIds(bumped), reason: next?.reason ?? reason };
    }
  }
}

function withOtherIds(options: RestoreOptions): RestoreOptions {
  if (options.token === undefined) return { ...options, attempt: options.attempt + 1 };
  const [, stem = options.token, number = '1'] = /^(.*)-(\d{1,6})$/.exec(options.token) ?? [];
  return { ...options, token: `${stem}-${Number(number) + 1}` };
}

function changedFlagsOf(given: RestoreOptions, { content: { bump }, attempt, token }: RestoreOptions): string[] {
  return [
    ...(typeof bump === 'object' && bump !== given.content.bump ? ['--bump-revision', String(bump.by)] : []),
    ...(attempt === given.attempt ? [] : ['--attempt', String(attempt)]),
    ...(token === undefined || token === given.token ? [] : ['--initial-cluster-token', token]),
  ];
}

function plannedBuildOf({ options, opened, request }: RestoreDraft): PlannedBuild {
  return {
    cluster: request.cluster,
    bump: request.content.bump,
    revision: revisionReached({ ...opened, request }),
    auth: hasAuthentication(opened),
    isTokenGiven: options.token !== undefined && options.isTokenGenerated !== true,
  };
}

/** The procedure of RKE2 and k3s makes none. */
function makesBump({ options, locations }: RestoreDraft): boolean {
  return options.purpose.kind !== 'host-plan' || PLATFORM_TABLE[locations.platform.platform].rancher === undefined;
}

function findHistoryRefusal(draft: RestoreDraft, { content: { bump } }: RestoreOptions): WardenError | undefined {
  const { options, request } = draft;
  // The API server of Kubernetes compacts the history, whatever etcd-warden is set to.
  const keepsHistory = options.keepsHistory === true && request.source.kubernetes !== true && makesBump(draft);
  return keepsHistory ? refuseEndOfHistory(request.content, typeof bump === 'object' ? bump.by : DEFAULT_REVISION_BUMP) : undefined;
}

/** Hosts are restored one after another, so a recent record of the same restore is assumed to be from another host. */
function sameRestoreNotes({ draft: { options, request }, checked: { known, running } }: Chosen, now: Date): string[] {
  const isSame = known.filter(({ clusterId }) => clusterId === hex(request.cluster.clusterId));
  const old = isSame.find((each) => each.kind === 'record' && now.getTime() - each.timeMs >= HOUR_MS);
  if (old === undefined || running.running || request.cluster.members.length === 1) return [];
  const isDefaultBump = request.content.bump === 'auto';
  const flags = isDefaultBump ? ['--bump-revision', String(2n * DEFAULT_REVISION_BUMP)] : changedFlagsOf(options, withOtherIds(options));
  return [`${old.place} has built the same cluster. If a member of it was ever started, use ${command(...flags)} on every host`];
}

type Source = Pick<PreparedRestore, 'request' | 'summary'> & Partial<Pick<PreparedRestore, 'chosen' | 'survivor'>>;

/** Returns the revision of the source. For a raft log it is an estimate: nearly every entry creates one revision. */
export function revisionReached({ request, summary, chosen, survivor }: Source): bigint {
  const applied = BigInt((survivor?.log?.unapplied ?? 0) - (survivor?.lostEntries ?? 0));
  const ofDatabase = summary?.head.revision ?? BigInt(chosen?.backup.manifest.revision ?? 0);
  return chosen?.recoveryPoint?.revision ?? request.content.revision ?? ofDatabase + applied;
}
