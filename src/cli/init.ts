/** The prompts and the output of `init`. */
import { exitCodeOfBackup } from '../backup/shortcomings.ts';
import { type Flags, mergeGiven } from '../config/load/given-values.ts';
import { credentialStorePath } from '../config/load/secret.ts';
import { OPTIONS } from '../config/options/table.ts';
import type { ObjectStoreConfig } from '../config/types.ts';
import { refused, usageError } from '../errors.ts';
import { hex } from '../etcd/ids.ts';
import { applyInit } from '../init/apply.ts';
import { IDENTITY } from '../init/encryption.ts';
import { updateRecord } from '../init/etcd-record.ts';
import { clusterDropInOf, DAEMON_UNIT } from '../init/installed-service.ts';
import { type InitContext, type InitPlan, planInit } from '../init/plan.ts';
import { addCluster, type AddedCluster, findServices, type Services } from '../installed/add-cluster.ts';
import { probeServices } from '../installed/prove-service.ts';
import type { LossAccount } from '../restore/loss/account/types.ts';
import { describePolicy } from '../retention/rules.ts';
import { policyOn } from '../retention/apply.ts';
import { clusterText } from '../util/names.ts';
import { maskQueriesIn } from '../util/net/mask-query.ts';
import { count } from '../util/words.ts';
import { quote } from '../util/quote.ts';
import type { CommandResult, Invocation } from './command.ts';
import { backupText } from './commands/backups/backup.ts';
import type { ACCEPT_CLUSTER, DRY_RUN, YES } from './flags.ts';
import { confirm, terminalQuestion } from './output/prompt.ts';
import { probeText } from './output/service-probe.ts';
import { fields, indented, labelled, render, type Text, verbatim } from './output/text.ts';

export async function init(invocation: Invocation<[typeof DRY_RUN, typeof YES, typeof ACCEPT_CLUSTER]>): Promise<CommandResult> {
  const { options, context, json, output } = invocation;
  const dryRun = options.dryRun === true;
  if (!dryRun && process.geteuid?.() !== 0) throw refused('init writes to /etc, which needs root', 'run it with `sudo --preserve-env`');
  if ('record' in options && options.record === true) return initRecord(options, context.signal);
  const ask = options.yes === true || json ? undefined : terminalQuestion(context.signal);
  const plan = await planInit({ flags: options, env: process.env, ask }, context);
  const services = plan.draft.existing === undefined ? undefined : await findServices(plan, context.signal);
  const loss = options.acceptCluster === true ? await showLoss(invocation, plan) : undefined;
  if (dryRun)
    return {
      json: { ...planJson(plan), dryRun, loss },
      text: [
        etcdText(plan),
        changesText(plan, 'would'),
        restartText(plan, services, 'would'),
        '',
        contentsText(plan),
        labelled('warning', plan.warnings),
        'dry run: nothing was changed',
      ],
    };
  const preview = [etcdText(plan), changesText(plan, 'will'), restartText(plan, services, 'will'), labelled('warning', plan.warnings)];
  if (ask !== undefined) output.err(render(preview, output.width));
  const action = services === undefined ? 'set up this host' : `add ${clusterText(plan.draft.cluster)}`;
  await confirm(invocation, action, `${action[0]!.toUpperCase()}${action.slice(1)} and take the first backup?`);
  const apply = services === undefined ? setUpHost : addCluster;
  const { backup, warnings, probes, hasRestarted } = await apply(plan, options.acceptCluster === true, context);
  const keep = keptOutside(plan).map((each) => `* ${each}`);
  const problems = probes.flatMap((probe) => probe.problems);
  return {
    // The host is set up even if its first backup has a shortfall. The text names it, and each later backup reports it.
    exitCode: backup === undefined ? 0 : exitCodeOfBackup({ ...backup, warnings: [] }, undefined),
    json: {
      ...planJson(plan),
      dryRun,
      loss,
      backup,
      probes,
      restarted: hasRestarted,
      warnings: [...plan.warnings, ...warnings, ...problems],
    },
    text: [
      ask === undefined && [etcdText(plan), changesText(plan, 'did')],
      backup && backupText({ ...backup, warnings: newWarningsOf(backup.warnings, plan) }),
      labelled('warning', [...(ask === undefined ? plan.warnings : []), ...warnings]),
      keep.length > 0 && ['', 'Keep these outside the cluster. A restore after the loss of this host needs them:', indented(keep, 2)],
      probes.length > 0 && ['', probes.map(probeText)],
      hasRestarted && `restarted ${DAEMON_UNIT}`,
      services !== undefined && backup !== undefined && ['', NEEDS_CLUSTER],
      services?.isScheduled !== true && ['', 'Start the service:', verbatim(`  ${plan.start}`)],
    ],
  };
}

const NEEDS_CLUSTER =
  'With several clusters, status, doctor, list, report, backup, verify, drill, prune and `copy --missing` cover all of them. Add --cluster to the other commands, also in scripts: restore, recover, member, maintain, compact, defrag, disarm, and all that take a backup ID (docs/guides/clusters.md).';

async function setUpHost(plan: InitPlan, acceptCluster: boolean, context: InitContext): Promise<AddedCluster> {
  const result = await applyInit(plan, acceptCluster, context);
  return { ...result, probes: await probeServices(plan.draft.path, context), hasRestarted: false };
}

function restartText({ files }: InitPlan, services: Services | undefined, tense: 'would' | 'will'): Text {
  return services?.isDaemonRunning === true && files.some(({ exists }) => !exists) && `${tense} restart ${DAEMON_UNIT}`;
}

/** Says what an added cluster gets, because most of that comes from the file instead of the flags. */
function additionText({ config, draft, identity, inherited }: InitPlan): Text {
  const { encryption, signing, backup, user, password } = config.clusters[draft.cluster]!;
  const keys = [...encryption.recipients, ...(encryption.identity === undefined ? [] : [`identity from ${encryption.identity.origin}`])];
  const rows = fields([
    ['stores', backup.stores.join(', ')],
    ['encryption', identity === undefined ? 'none' : keys.join(', ')],
    ['signing key', signing.key?.origin ?? 'none'],
    ['password', password === undefined ? 'none' : `of ${user}, from ${password.origin}`],
    ['heartbeat', backup.heartbeatUrl?.origin ?? 'none'],
    ['clusterDefaults', inherited.join(', ') || 'none'],
  ]);
  return [`${clusterText(draft.cluster)} gets:`, indented(rows, 2)];
}

/** Without encryption, the plan has already warned that the files of the control plane are missing, and has named the flag. */
export function newWarningsOf<Warning extends { readonly code: string }>(
  warnings: readonly Warning[],
  { identity, etcd }: Pick<InitPlan, 'identity'> & { readonly etcd: Pick<InitPlan['etcd'], 'filesPreset'> },
): Warning[] {
  const hasWarned = identity === undefined && etcd.filesPreset !== undefined;
  return warnings.filter(({ code }) => !hasWarned || code !== 'control-plane-keys-missing');
}

function etcdText({ etcd, view, config, draft }: InitPlan): Text {
  const { endpoints } = config.clusters[draft.cluster]!;
  return `etcd: ${etcd.name ?? endpoints[0]}; cluster ${hex(view.clusterId)} with ${count(view.members.length, 'member')}`;
}

function retentionOf({ config, draft }: InitPlan): { readonly store: string; readonly rules: string }[] {
  const { retention } = config.clusters[draft.cluster]!;
  return Object.keys(config.stores).map((store) => ({ store, rules: describePolicy(policyOn(retention, store)) }));
}

function changesText(plan: InitPlan, tense: 'would' | 'will' | 'did'): Text {
  const { files, directories, createsUser, movesExampleTo, draft } = plan;
  const verb = (base: string): string => (tense === 'did' ? `${base}d` : `${tense} ${base}`);
  const changeOf = (path: string): string => (draft.existing !== undefined && path === draft.path ? 'update' : 'create');
  return [
    movesExampleTo !== undefined && `${verb('rename')} the unchanged example configuration to ${movesExampleTo}`,
    createsUser && `${verb('create')} the system user etcd-warden`,
    directories.map((path) => `${verb('prepare')} ${path} for the user etcd-warden`),
    files.map(
      (file) => `${file.exists ? 'unchanged:' : verb(changeOf(file.path))} ${file.path}${'target' in file ? ` -> ${file.target}` : ''}`,
    ),
    draft.existing !== undefined && additionText(plan),
    retentionOf(plan).map(({ store, rules }) => `retention of store ${store}: ${rules}`),
    draft.notes.length > 0 && `note: ${draft.notes.join(' ')}`,
  ];
}

/** Shows the configuration and the drop-in of the daemon. */
function contentsText({ files, draft }: InitPlan): Text {
  const dropIns = ['init.conf', clusterDropInOf(draft.cluster)].map((name) => `/${DAEMON_UNIT}.d/${name}`);
  const shown = files.filter(({ path }) => path === draft.path || dropIns.some((dropIn) => path.endsWith(dropIn)));
  return shown.map((file) => 'content' in file && [`${file.path}:`, indented(verbatim(maskQueriesIn(file.content)), 4)]);
}

function locationsOf({ config }: InitPlan): string[] {
  return Object.values(config.stores).map((store) =>
    store.type === 'local'
      ? store.path
      : `${store.type}://${store.type === 'azure' ? store.container : store.bucket}/${store.prefix ?? ''}`,
  );
}

function regionOrAccountOf(store: ObjectStoreConfig): string | undefined {
  if (store.type === 'gs') return undefined;
  return store.type === 's3' ? store.region : store.account;
}

function keptOutside(plan: InitPlan): string[] {
  const { config, draft, identity, etcd, files } = plan;
  const { backup, signing } = config.clusters[draft.cluster]!;
  const ownIdentity = `the age identity, ${credentialStorePath(draft.credential(IDENTITY))}: no backup can be read without it`;
  // The stores and the shared keys are already those of the other clusters.
  if (draft.existing !== undefined) return draft.secrets.has(draft.credential(IDENTITY)) ? [ownIdentity] : [];
  const storeKeys = files.map(({ path }) => path).filter((path) => /\.(s3|gs|azure)-(?!cacert)[^/]*$/.test(path));
  return [
    ...(identity === 'elsewhere' ? ['the age identity of the recipients: no backup can be read without it'] : []),
    ...(identity === 'kept' || identity === 'generated' ? [ownIdentity] : []),
    ...Object.values(config.stores).map((store, index) => {
      const location = quote(locationsOf(plan)[index]!);
      if (store.type === 'local') return `a copy of the backups in ${location}`;
      const where = store.endpoint ?? regionOrAccountOf(store);
      return `the address of the store, ${location}${where === undefined ? '' : ` (${maskQueriesIn(where)})`}`;
    }),
    ...(storeKeys.length === 0 ? [] : [`the keys of the store: ${storeKeys.join(', ')}`]),
    ...(signing.key === undefined && signing.trusted.length === 0 ? [] : ['the public key that signs the backups']),
    ...(etcd.filesPreset === undefined || backup.files.length > 0
      ? []
      : ['the CAs and keys of the control plane, which the backups do not contain']),
  ];
}

function planJson(plan: InitPlan): Record<string, unknown> {
  const { config, draft, view, identity, files, movesExampleTo, directories, createsUser, warnings, start } = plan;
  return {
    cluster: draft.cluster,
    clusterId: hex(view.clusterId),
    endpoints: config.clusters[draft.cluster]!.endpoints,
    stores: locationsOf(plan),
    retention: retentionOf(plan),
    encrypted: identity !== undefined,
    files: files.map((file) => ({
      path: file.path,
      existed: file.exists,
      ...('target' in file ? { target: file.target } : 'secret' in file ? {} : { content: maskQueriesIn(file.content) }),
    })),
    exampleMovedTo: movesExampleTo,
    directories,
    createsUser,
    keep: keptOutside(plan),
    warnings,
    start,
  };
}

/** Reads the stores and the cluster of the configuration that `init` will write. */
async function showLoss(invocation: Invocation, { config, draft }: InitPlan): Promise<LossAccount | undefined> {
  const { showLossOfFlag } = await import('./accept-generation.ts');
  const context = { ...invocation.context, config };
  return showLossOfFlag({ ...invocation, context }, config.clusters[draft.cluster]!);
}

const SETUP_FLAGS = ['to', 'encrypt', 'acceptCluster'];

async function initRecord(flags: Flags, signal: AbortSignal): Promise<CommandResult> {
  const hasSetupFlag = SETUP_FLAGS.some((name) => flags[name] !== undefined) || mergeGiven(OPTIONS.cluster, { env: {}, flags }).size > 0;
  if (hasSetupFlag)
    throw usageError('--record changes no configuration, so it takes no options for one', 'run `etcd-warden init --record`');
  const dryRun = flags['dryRun'] === true;
  const { files, start } = await updateRecord(dryRun, signal);
  const verb = dryRun ? 'would write' : 'wrote';
  return {
    json: { files, start, dryRun },
    text: [
      files.map(({ path, existed }) => `${existed ? 'unchanged:' : verb} ${path}`),
      !dryRun && start !== undefined && ['', 'Apply the drop-ins:', verbatim(`  ${start}`)],
    ],
  };
}
