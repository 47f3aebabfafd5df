/** Implements `recover`: finds this host's member and the stores, and runs what is decided for them. */
import { clusterIdsOf } from '../../catalog/types.ts';
import type { ClusterConfig } from '../../config/types.ts';
import { ERRORS, usageError, WardenError } from '../../errors.ts';
import { listInstances } from '../../platform/instances/list.ts';
import { connectionIn, hasKubeadm, isControlPlaneUnusable, isLeftover, readNewHostMember } from '../../recover/control-plane.ts';
import { hasStoppedHost, isUnfinished } from '../../recover/decide/progress.ts';
import {
  chooseInstance,
  findConnection,
  isManaged,
  readLocalMember,
  refuseMaskedUnit,
  withLocalTls,
} from '../../recover/host/local-member.ts';
import { readJournal, withHostLock } from '../../recover/journal.ts';
import { type PlanRequest, planRun } from '../../recover/plan.ts';
import { HELPER_VARIABLE } from '../../recover/statefulset/protocol.ts';
import { HostStateError, withHostState } from '../../recover/steps.ts';
import { chooseBackup } from '../../restore/choose-backup.ts';
import { refused } from '../../restore/errors.ts';
import type { CommandResult } from '../command.ts';
import type { RecoverInvocation } from './flags.ts';
import { firstGiven } from '../options.ts';
import { printNote } from '../output/terminal.ts';
import { restore } from '../restore/restore.ts';
import { settingsForFile, withCatalog } from '../selection.ts';
import { type Call, healthyResult, namedSourceOf, SOURCE_OPTIONS, asRestore } from './call.ts';
import { type Backups, openContext, withReachableStores } from './context.ts';
import { join } from './join.ts';
import { rebuild, requestOf, resume } from './rebuild.ts';
import { nothingBroken, repair } from './repair.ts';
import { undo } from './undo.ts';

export async function recover(invocation: RecoverInvocation): Promise<CommandResult> {
  const { options, loaded, output } = invocation;
  if (process.env[HELPER_VARIABLE] === '1') return (await import('./statefulset/helper.ts')).serve(invocation);
  refuseMixedModes(invocation);
  if (options.statefulset !== undefined) return (await import('./statefulset/recover.ts')).recoverStatefulSet(invocation);
  if (options.context !== undefined) throw usageError('--context also needs --statefulset');
  const platform = options.platform?.toLowerCase() ?? settingsForFile(loaded)?.restore.platform ?? 'auto';
  if (options.manifest !== undefined || !['auto', 'kubeadm', 'systemd'].includes(platform))
    return printPlan(invocation, `the platform is ${options.manifest === undefined ? platform : 'a StatefulSet'}`);
  const warn = (message: string): void => printNote(output, message, 'warning');
  return withReachableStores(invocation, warn, (settings, backups) => onHost(invocation, settings, backups));
}

function refuseMixedModes(invocation: RecoverInvocation): void {
  const { options, arguments: args } = invocation;
  const [mode, other] = (['join', 'undo'] as const).filter((name) => options[name] !== undefined);
  if (other !== undefined) throw usageError('specify either --join or --undo, not both');
  if (options.join?.trim() === '') throw usageError('--join needs the host on which `etcd-warden recover` runs');
  const misplaced =
    args[0] ?? firstGiven(options, [...SOURCE_OPTIONS, 'survivor', 'salvage', ...(mode === 'join' ? (['lost'] as const) : [])]);
  if (mode !== undefined && misplaced !== undefined)
    throw usageError(`--${mode} does not work with ${misplaced}`, 'only the first host chooses the data');
}

async function onHost(invocation: RecoverInvocation, settings: ClusterConfig, backups: Backups): Promise<CommandResult> {
  const { options, loaded, context } = invocation;
  const { signal } = context;
  const all = await listInstances(signal);
  const chosen = await chooseInstance(
    all,
    {
      name: options.member,
      dataDir: options.dataDir,
      clusterIds: backups.catalog && clusterIdsOf(backups.catalog),
      endpoints: loaded.hasConnection ? settings.endpoints : [],
    },
    signal,
  );
  const mayRebuild = options.join === undefined && options.platform?.toLowerCase() !== 'systemd';
  const instance = chosen !== undefined && mayRebuild && (await isLeftover(chosen, signal)) ? undefined : chosen;
  const newHost = instance === undefined && mayRebuild && (await hasKubeadm()) ? await readNewHostMember() : undefined;
  if (newHost === undefined) await refuseMaskedUnit(instance, signal);
  if (instance !== undefined && !isManaged(instance)) return printPlan(invocation, `etcd runs as ${instance.label}`);
  const own = instance ?? newHost;
  if (own === undefined) return printPlan(invocation, 'this host has no etcd unit or static pod');
  if (process.geteuid?.() !== 0) throw refused(`only root can stop ${own.label} and replace its data`, 'run the command with sudo');
  const needsControlPlane =
    mayRebuild && own.platform === 'kubeadm' && own.unit === 'etcd' && (own === newHost || (await isControlPlaneUnusable()));
  const { connection = needsControlPlane ? connectionIn() : undefined, obstacle } =
    instance === undefined ? {} : await findConnection(instance, settings);
  const hasTls = settings.tls?.caFile !== undefined || settings.tls?.certFile !== undefined;
  if (connection === undefined && !loaded.hasConnection)
    throw refused(`cannot connect to ${own.label}, because ${obstacle}`, 'add --endpoints, --cacert, --cert and --key');
  const { endpoints, ...tls } = connection ?? {};
  // Flags may name only the user, or only the other members.
  const isDefault =
    loaded.config.file === undefined && loaded.origins[`clusters.${loaded.selected.cluster ?? 'default'}.endpoints`]?.kind === 'default';
  const cluster = {
    ...settings,
    ...((!loaded.hasConnection || isDefault) && endpoints !== undefined && { endpoints }),
    ...(!hasTls && loaded.config.file === undefined && { tls: { ...settings.tls, ...tls } }),
    ...withLocalTls(settings, connection),
  };
  const recovering = await openContext(invocation, cluster, backups);
  const run = async (): Promise<CommandResult> => {
    const journal = await readJournal(own);
    const found = instance === undefined ? newHost! : await readLocalMember(instance, { all, connection }, signal);
    // Units that an unfinished run has stopped are no longer active, and a script no longer shows its flags.
    const held = isUnfinished(journal) ? journal!.member : found;
    const units = [...new Set([...(held.units ?? []), ...(found.units ?? [])])];
    const member = { ...found, units, dependents: found.dependents.length === 0 ? held.dependents : found.dependents };
    const controlPlane = needsControlPlane ? (own === newHost ? 'new' : 'unusable') : undefined;
    return decideAndRun({ invocation, context: recovering, member, journal }, { instance, controlPlane }).catch(async (error: unknown) => {
      const stopping = hasStoppedHost(journal) ? journal : undefined;
      if (needsControlPlane && member.hasData && stopping === undefined) refuseWithoutReset(error, member.dataDir);
      if (error instanceof HostStateError || (!signal.aborted && stopping === undefined)) throw error;
      throw await withHostState(signal.aborted ? signal.reason : error, member, stopping, false);
    });
  };
  return options.dryRun === true ? run() : withHostLock(own, run);
}

/** An operator who cannot go on with a broken control plane tends to reset the node. */
function refuseWithoutReset(error: unknown, dataDir: string): void {
  if (!(error instanceof WardenError) || error.code !== 'refused') return;
  const warning = `Do not reset this node: kubeadm would delete ${dataDir}, which may have the newest data. Copy that directory first`;
  throw refused(error.message, [error.hint, warning].filter(Boolean).join('. '));
}

async function decideAndRun(given: Omit<Call, 'findings'>, host: Pick<PlanRequest, 'instance' | 'controlPlane'>): Promise<CommandResult> {
  const { invocation, context, member, journal } = given;
  const { options } = invocation;
  const joinHost = options.join?.trim() ?? '';
  const mode = options.undo === true ? 'undo' : joinHost === '' ? 'recover' : 'join';
  const request = mode === 'recover' ? requestOf(given, host.controlPlane !== undefined) : undefined;
  const survivors = request?.elsewhere.flatMap(({ memberId }) => memberId ?? []) ?? [];
  const command = { mode, named: namedSourceOf(invocation), joinHost, lost: options.lost ?? [], survivors } as const;
  const { plan, findings } = await planRun(
    { ...host, command, member, journal, rebuild: request, degraded: options.degraded === true },
    context,
  );
  const call: Call = { ...given, findings };
  if (plan.action === 'undo') return undo(call, plan);
  if (plan.action === 'join') return join(call, plan, joinHost);
  if (plan.action === 'repair') return repair(call, plan);
  if (plan.action !== 'none')
    return plan.action === 'resume' && journal?.mode === 'rebuild' ? resume(call, plan, journal, request!) : rebuild(call, plan, request!);
  if (plan.why === 'healthy') return nothingBroken(call);
  if (plan.why === 'undone') return healthyResult(call, 'nothing to do: the last recovery on this host was already undone', []);
  return healthyResult(call, `nothing to do: ${member.name} has already joined cluster ${journal?.successor}`, [
    `for a new recovery, start \`recover\` on ${joinHost} first, then run this command again`,
  ]);
}

/** For `recover`, the latest is the newest backup. A plan would take the newest disk instead, so it gets the backup's ID. */
function planRestore(invocation: RecoverInvocation): Promise<CommandResult> {
  const plan = (args: readonly string[], latest: boolean | undefined): Promise<CommandResult> =>
    restore({
      ...invocation,
      arguments: args,
      options: { ...asRestore(invocation).options, latest, plan: true, timeout: undefined },
    });
  const named = namedSourceOf(invocation);
  if (named !== '--latest' && named !== 'latest') return plan(invocation.arguments, named === '' || invocation.options.latest);
  const now = invocation.context.now();
  return withCatalog(invocation, ({ catalog }) => plan([chooseBackup(catalog, { latest: true }, now).backup.id], undefined), {
    quick: true,
    signed: true,
  });
}

/** Other platforms keep their plans. */
async function printPlan(invocation: RecoverInvocation, reason: string): Promise<CommandResult> {
  const { options } = invocation;
  const message = `\`recover\` works on kubeadm, on systemd and with --statefulset, and ${reason}`;
  const refusal = refused(message, 'follow `etcd-warden restore --latest --plan`');
  if (options.join !== undefined || options.undo === true) throw refusal;
  const { json, text } = await planRestore(invocation).catch((error: unknown) => {
    if (!(error instanceof WardenError) || error.code === 'interrupted') throw error;
    throw refused(`${message}. Its plan cannot be printed: ${error.message}`, error.hint ?? refusal.hint!);
  });
  return {
    exitCode: ERRORS.refused.exit,
    json: { action: 'plan', outcome: 'by-hand', reason, restorePlan: json },
    text: [text, '', `NOTHING WAS CHANGED: ${message}. Follow the plan above.`],
  };
}
