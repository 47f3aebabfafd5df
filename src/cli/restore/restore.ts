/** Implements `restore`: opens the stores, and restores, plans or previews. */
import { loadIdentities } from '../../archive/age/identity.ts';
import { describeLackingKeys } from '../../backup/inventory/kept-keys.ts';
import type { ClusterConfig } from '../../config/types.ts';
import { WardenError } from '../../errors.ts';
import { accessOf } from '../../etcd/client/access.ts';
import type { OnSwap } from '../../restore/build/types.ts';
import type { OldData } from '../../restore/flows/old-data.ts';
import { runPreview } from '../../restore/flows/preview.ts';
import { runRestore } from '../../restore/flows/restore.ts';
import type { RestoreInputs, RestoreOptions } from '../../restore/prepare/prepare.ts';
import { command } from '../../util/quote.ts';
import type { CommandResult } from '../command.ts';
import { lostText, showBeforeActing } from '../output/loss.ts';
import type { RestoreInvocation } from './flags.ts';
import { confirm } from '../output/prompt.ts';
import { printNote } from '../output/terminal.ts';
import { settingsForFile, storesNamed, withCatalog } from '../selection.ts';
import { backupsOnDemand } from './base-backups.ts';
import { previewDisk } from './candidates-report.ts';
import { withChangeStores } from './change-stores.ts';
import { explainInterruption } from './interruption.ts';
import { parseRestoreOptions, searchOptionsOf, snapshotFileOf } from './options.ts';
import { printPlan, type RestoreCall } from './plan.ts';
import { planFlagsOf } from './plan-input.ts';
import { previewOptionsOf, previewResult } from './preview.ts';
import { restoredJson, restoredText } from './restored.ts';
import { identifyOwnEtcd } from '../../restore/own-etcd/identify.ts';

const NO_BACKUPS = { stores: [], catalog: undefined };

export function restore(invocation: RestoreInvocation): Promise<CommandResult> {
  const { context, output } = invocation;
  const print = (text: string): void => printNote(output, text);
  return explainInterruption((onSwap) => openAndRun(invocation, onSwap), context.signal, print);
}

async function openAndRun(invocation: RestoreInvocation, onSwap: OnSwap): Promise<CommandResult> {
  const pods = await readStatefulSetIfPlanned(invocation);
  const { fromDataDir, onto } = invocation.options;
  const isFile = snapshotFileOf(invocation) !== undefined;
  const isMemberDataOnly = fromDataDir !== undefined && onto === undefined;
  if (isFile || isMemberDataOnly) return runWithoutStores(invocation, pods, onSwap);
  return runWithStores(invocation, pods, onSwap);
}

/** The stores are opened later, and only if a member's database turns out to be damaged. */
async function runWithoutStores(invocation: RestoreInvocation, pods: RestoreCall['pods'], onSwap: OnSwap): Promise<CommandResult> {
  const settings = settingsForFile(invocation.loaded);
  const inputs = await loadInputs(invocation, settings, NO_BACKUPS);
  return dispatch({ invocation, settings, inputs: { ...inputs, withBackups: backupsOnDemand(invocation) }, pods }, onSwap);
}

async function runWithStores(invocation: RestoreInvocation, pods: RestoreCall['pods'], onSwap: OnSwap): Promise<CommandResult> {
  let isListed = false;
  try {
    return await withCatalog(
      invocation,
      async (backupSource) => {
        isListed = true;
        const { stores, settings, catalog } = backupSource;
        storesNamed(invocation, stores); // rejects an unknown --store
        return withChangeStores(invocation, backupSource, async (changeStores) => {
          const inputs = await loadInputs(invocation, settings, { stores, catalog, changeStores });
          return dispatch({ invocation, settings, inputs, pods }, onSwap);
        });
      },
      // Do not wait for an unresponsive store if others respond. Where signatures are required, an unsigned backup needs --accept-unsigned.
      { quick: true, signed: true, reusesListing: true },
    );
  } catch (error) {
    const isListingError = !isListed && error instanceof WardenError && error.code !== 'interrupted';
    if (!isListingError || invocation.options.plan !== true) throw error;
    // Plan without the stores: a member may still have the data.
    const settings = settingsForFile(invocation.loaded);
    const inputs = await loadInputs(invocation, settings, NO_BACKUPS);
    return dispatch({ invocation, settings, inputs, pods }, onSwap, error);
  }
}

async function loadInputs(
  invocation: RestoreInvocation,
  settings: ClusterConfig | undefined,
  backups: Pick<RestoreInputs, 'stores' | 'catalog' | 'changeStores'>,
): Promise<RestoreInputs> {
  const mayPrompt = !invocation.json && invocation.options.yes !== true;
  return {
    ...backups,
    identities: await loadIdentities(settings),
    access: settings && accessOf(settings),
    isDetected: invocation.loaded.local !== undefined,
    ask: mayPrompt ? invocation.prompt : undefined,
  };
}

/** @param noBackupError the reason why there is no backup, which is thrown unless a member has the data */
async function dispatch(given: RestoreCall, onSwap: OnSwap, noBackupError?: WardenError): Promise<CommandResult> {
  const { invocation, settings } = given;
  const options = parseRestoreOptions(invocation, settings, invocation.context.config.stateDir);
  const call = await withOwnEtcd(given, options);
  if (invocation.options.preview === true) {
    if (noBackupError !== undefined) throw noBackupError;
    return printPreview(call, call.pods?.podRestoreFor(options).restoreOptions ?? options);
  }
  return invocation.options.plan === true ? printPlan(call, options, noBackupError) : restoreMembers(call, options, onSwap);
}

async function withOwnEtcd(call: RestoreCall, options: RestoreOptions): Promise<RestoreCall> {
  const { invocation, inputs } = call;
  const request = {
    ...options,
    catalog: inputs.catalog,
    access: inputs.access,
    isAssumed: !invocation.loaded.hasConnection,
    printsPlan: invocation.options.plan === true,
  };
  return { ...call, inputs: { ...inputs, ...(await identifyOwnEtcd(request, invocation.context)) } };
}

async function printPreview({ invocation, settings, inputs }: RestoreCall, options: RestoreOptions): Promise<CommandResult> {
  const { context, output } = invocation;
  if ('member' in options.source)
    return previewDisk({ dataDir: options.source.member.path, walDir: options.source.member.walDir }, context.signal);
  const note = (text: string): void => printNote(output, text);
  const preview = await runPreview(options, inputs, { ...previewOptionsOf('names', invocation, settings), note }, context);
  const { json, ...result } = previewResult('names', invocation, preview, inputs);
  return { ...result, json: { outcome: 'previewed', ...json } };
}

async function restoreMembers(
  { invocation, settings, inputs }: RestoreCall,
  options: RestoreOptions,
  onSwap: OnSwap,
): Promise<CommandResult> {
  const { context, output } = invocation;
  const finished = await runRestore(
    options,
    inputs,
    {
      flags: planFlagsOf(invocation),
      search: searchOptionsOf(invocation),
      findWarnings: (backup) => describeLackingKeys(backup, settings, context.signal),
      note: (text) => printNote(output, text),
      warn: (text) => printNote(output, text, 'warning'),
      showLoss(loss, newer) {
        if (!invocation.json) showBeforeActing(invocation, lostText(loss), loss);
        if (newer !== undefined) {
          const line = command('etcd-warden', 'restore', '--from-data-dir', newer.dataDir, '--plan');
          printNote(output, `NEWER DATA EXISTS: ${newer.why}. To restore that instead: \`${line}\``);
        }
      },
      confirm: (old, source) => confirmReplacement(invocation, old, source),
      onSwap,
      isPrompted: invocation.prompt !== undefined && !invocation.json && invocation.options.yes !== true,
    },
    context,
  );
  return { json: restoredJson(finished), text: restoredText(finished, inputs.stores, context.now()) };
}

/** Without a terminal, --replace is the confirmation. */
async function confirmReplacement(invocation: RestoreInvocation, { directories, doubts }: OldData, source: string): Promise<void> {
  if (invocation.prompt === undefined) return;
  const what = `replace ${directories.join(', ')}`;
  const question = `${what} with ${source}? The old data is kept as NAME.before-restore-TIME.`;
  const facts = doubts.map(({ message }) => message);
  await confirm(invocation, [what, ...facts].join('; '), [...facts, question].join('. '), '--plan');
}

/** Checks the flags first, because the StatefulSet module needs the YAML package, which is slow to load. */
async function readStatefulSetIfPlanned(invocation: RestoreInvocation): Promise<RestoreCall['pods']> {
  const { options, loaded } = invocation;
  if (options.plan !== true) return undefined;
  const platform = options.platform?.toLowerCase() ?? settingsForFile(loaded)?.restore.platform;
  if (options.manifest === undefined && platform !== 'statefulset') return undefined;
  const { readStatefulSet } = await import('./statefulset.ts');
  return readStatefulSet(invocation);
}
