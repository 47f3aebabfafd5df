/** Undeletes a key or a prefix: finds the last values, and hands them to the writer of `get --put`. */
import type { Backup } from '../../../catalog/types.ts';
import { refused, type WardenError } from '../../../errors.ts';
import { hex } from '../../../etcd/ids.ts';
import { SAME_HISTORY } from '../../../format/history-comparison.ts';
import type { DeletionGroup } from '../../../inspect/before-deletion/deletion-groups.ts';
import { readLastValues } from '../../../inspect/before-deletion/last-values.ts';
import { displayKey } from '../../../inspect/display/text.ts';
import type { KeyDirectory } from '../../../inspect/types.ts';
import { areKeysSettledInEtcd, findDeletions, type FoundDeletions, originOf } from '../../../inspect/undelete/deletions.ts';
import { findDoubts } from '../../../inspect/undelete/doubts.ts';
import { isKeyLive, newestPutOf, startKeySearch, stateBefore } from '../../../inspect/undelete/keys.ts';
import type { RunningCluster } from '../../../inspect/undelete/running-cluster.ts';
import type { Stored } from '../../../inspect/undelete/stored.ts';
import { count, plural } from '../../../util/words.ts';
import type { CommandResult } from '../../command.ts';
import { repeatCommand } from '../../rerun.ts';
import type { GetInvocation, UndeleteInvocation } from '../flags.ts';
import { putKeys } from '../put.ts';
import { withRecoveryPoint } from '../recovery-point.ts';
import { LIVE, rangeOf, type WrittenKeys } from '../shared.ts';
import { type DoubtText, doubtText } from './doubts.ts';
import { asGet, commandFor, type UndeleteRequest } from './request.ts';
import { existsResult, keysScreen, sourcesText } from './screen.ts';
import { withChosenCluster, withChosenStores } from './sources.ts';
import { nothingFoundError, unreadParts } from './unread.ts';

export async function undeleteKeys(invocation: UndeleteInvocation, request: UndeleteRequest, keys: WrittenKeys): Promise<CommandResult> {
  // The last state of a Kubernetes object can be older than its last value.
  const onlyKey = keys.prefix || invocation.options.kubernetes === true ? undefined : keys.key;
  return withChosenCluster(invocation, { range: rangeOf(keys), onlyKey }, (running) => undeleteKeysIn(invocation, request, keys, running));
}

export async function undeleteKeysIn(
  invocation: UndeleteInvocation,
  request: UndeleteRequest,
  keys: WrittenKeys,
  running: RunningCluster,
): Promise<CommandResult> {
  const { signal } = invocation.context;
  const range = rangeOf(keys);
  const isSingleKey = !keys.prefix;
  if (isSingleKey && (await isKeyLive(running, keys.key, signal))) return existsResult(displayKey(keys.key), hex(running.view.clusterId));
  const search = await startKeySearch(running, range, request, signal);
  const query = { selection: request, search, isSingleKey };
  const isAdvisory = areKeysSettledInEtcd(query);
  return withChosenStores(asPut(invocation, keys, 'latest'), { running, range, isAdvisory }, async (stored) => {
    const found = await findDeletions(invocation.context, { ...query, running, stored });
    if (found.deletion === undefined) throw noKeysError(invocation, keys, found);
    return write(invocation, { request, keys, running, stored, found, deletion: found.deletion });
  });
}

function asPut(invocation: UndeleteInvocation, { prefix }: WrittenKeys, source: string, revision?: bigint): GetInvocation {
  return asGet(invocation, { source, revision, options: { onlyMissing: true, ...(prefix ? { putPrefix: true } : { put: true }) } });
}

interface Undeletion {
  readonly request: UndeleteRequest;
  readonly keys: WrittenKeys;
  readonly running: RunningCluster;
  readonly stored: Stored;
  readonly found: FoundDeletions;
  readonly deletion: DeletionGroup;
}

async function write(invocation: UndeleteInvocation, undeletion: Undeletion): Promise<CommandResult> {
  const { options, context } = invocation;
  const { request, keys, running, stored, found, deletion } = undeletion;
  const origin = originOf(found, stored);
  const put = equivalentGet(invocation, undeletion);
  const prefixRange = keys.prefix ? rangeOf(keys) : undefined;
  const facts = await findDoubts(context, { running, stored, found, deletion, prefixRange, sinceMs: request.sinceMs });
  const doubts = facts.map((doubt) => doubtText(invocation, doubt, deletion, put));
  const directory = await openValues(invocation, undeletion);
  try {
    const result = await putKeys(put, {
      ...keys,
      directory,
      at: newestPutOf(found),
      snapshot: { name: sourcesText(found.keys), backup: origin?.sources.backup },
      backups: stored.kind === 'none' ? [] : (stored.sources.catalog?.backups ?? []),
      known: { view: running.view, same: origin?.same ?? SAME_HISTORY },
      findRefusal: async () => (options.yes === true ? refusalOf(doubts) : undefined),
      commandWith: (flag) => commandFor(invocation, `${deletion.first}-${deletion.last}`, flag),
      screen: keysScreen(invocation, { found, deletion, doubts }),
    });
    const isIncomplete = found.valueless > 0 && options.dryRun !== true;
    return isIncomplete && result.exitCode === 0 ? { ...result, exitCode: 3 } : result;
  } finally {
    await directory.close();
  }
}

function equivalentGet(invocation: UndeleteInvocation, { keys, stored, found, deletion }: Undeletion): GetInvocation {
  const state = stateBefore(deletion, found, stored);
  if (state.kind === 'unknown') return asPut(invocation, keys, 'latest');
  return asPut(invocation, keys, state.kind === 'live' ? LIVE : state.id, state.revision);
}

function openValues(invocation: UndeleteInvocation, { keys, running, stored, found }: Undeletion): Promise<KeyDirectory> {
  const { options, context } = invocation;
  const range = rangeOf(keys);
  async function withBackup({ id }: Backup, read: (directory: KeyDirectory) => Promise<void>): Promise<void> {
    if (stored.kind === 'none') return;
    const whole = { at: undefined, revision: undefined };
    await withRecoveryPoint(asPut(invocation, keys, id), stored.sources, id, whole, ({ directory }) => read(directory));
  }
  context.progress({ step: 'read', message: `reading ${count(found.keys.length, 'value')}` });
  const skipsTerminating = options.kubernetes === true;
  return readLastValues(found.keys, {
    past: found.past,
    range,
    scratch: running.scratch,
    withBackup,
    skipsTerminating,
    signal: context.signal,
  });
}

function refusalOf([doubt]: readonly DoubtText[]): WardenError | undefined {
  return doubt && refused(doubt.message, `nothing was written. ${doubt.hint}`);
}

function noKeysError(invocation: UndeleteInvocation, { key, prefix }: WrittenKeys, found: FoundDeletions): WardenError {
  const { leased, valueless, earlier } = found;
  const withFlag = (flag: string): string => `\`${repeatCommand(invocation, [flag], ['--yes'])}\``;
  const hints = [
    valueless > 0 &&
      `${count(valueless, 'key was', 'keys were')} deleted, but no source has ${plural(valueless, 'its value', 'their values')}`,
    earlier[0] !== undefined && `there is an earlier deletion: \`${commandFor(invocation, String(earlier[0].first))}\``,
    prefix &&
      leased > 0 &&
      `${count(leased, 'missing key')} had a lease, and may have expired. To write such keys without it: ${withFlag('--without-lease')}`,
    !prefix && `if it is a prefix: ${withFlag('--prefix')}`,
  ].filter((hint) => hint !== false);
  const what = prefix ? `key with the prefix ${displayKey(key)} that is still missing` : `key ${displayKey(key)}`;
  return nothingFoundError(what, found.until, unreadParts(invocation, found.unread), hints);
}
