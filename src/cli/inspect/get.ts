import { asError, usageError, WardenError } from '../../errors.ts';
import { accessOf } from '../../etcd/client/access.ts';
import { displayKey } from '../../inspect/display/text.ts';
import { onlyKey } from '../../inspect/range.ts';
import { liveSide } from '../../inspect/live.ts';
import { clusterOf } from '../../store/stores.ts';
import { command } from '../../util/quote.ts';
import { firstGiven, flagOf, revisionOption } from '../options.ts';
import { printNote } from '../output/terminal.ts';
import { chosenCluster } from '../selection.ts';
import type { CommandResult } from '../command.ts';
import { decrypts, loadKeyring } from './encrypted.ts';
import type { GetInvocation } from './flags.ts';
import { putCommand, targetArgs as typedTarget, unsignedCommand } from './get-command.ts';
import { getStored } from './get-stored.ts';
import { inspect } from './recovery-point.ts';
import { locate, missingObjectError, type Target, targetOf, selectionFlags } from './objects.ts';
import { isForPipe, isPut, LIVE, liveJson } from './shared.ts';
import { showKey } from './show-key.ts';

const PUT_FLAGS = ['dryRun', 'yes', 'withLease', 'withoutLease', 'onlyMissing', 'kubernetes', 'acceptCluster', 'acceptUnreadable'] as const;
const SHOW_FLAGS = ['raw', 'full', 'yaml', 'asStored'] as const;

export async function get(invocation: GetInvocation): Promise<CommandResult> {
  const { arguments: args, options, output } = invocation;
  const put = isPut(invocation);
  const misplaced = firstGiven(options, put ? SHOW_FLAGS : PUT_FLAGS);
  if (misplaced !== undefined) throw usageError(`${misplaced} ${put ? 'does not work with' : 'also needs'} --put`);
  if (options.acceptUnsigned === true && !put && !isForPipe(invocation))
    throw usageError('--accept-unsigned also needs --put, --yaml, --as-stored or --raw');
  requireOneFormat(invocation);
  const targetArgs = args.slice(1);
  if (targetArgs.length === 0 && options.namespace === undefined && options.allNamespaces !== true)
    throw usageError(
      `no key or object was specified: ${args[0]} is interpreted as the backup`,
      args[0]?.startsWith('/') === true
        ? `name the backup first: \`${command('etcd-warden', 'get', 'latest', args[0])}\``
        : 'for example: `etcd-warden get latest deployment/web -n shop`',
    );
  const target = targetOf(invocation, targetArgs);
  if (options.putPrefix === true && target.certain && target.selection?.name !== undefined)
    throw usageError(
      '--put-prefix requires a key prefix',
      `for one object: \`${putCommand(invocation, typedTarget(invocation), '--put')}\``,
    );
  if (options.encryptionConfig !== undefined && !decrypts(invocation))
    printNote(
      output,
      '--encryption-config has no effect here: only --show-secrets decrypts, and --raw and --put keep the stored bytes',
      'warning',
    );
  if (args[0] === LIVE) {
    if (!put) return getLive(invocation, target);
    throw usageError('--put requires a backup, not the running cluster', 'etcd-warden get latest KEY --put');
  }
  try {
    return await inspect(invocation, (opened, sources) => getStored(invocation, target, opened, sources));
  } catch (cause) {
    if (put || !(cause instanceof WardenError) || cause.code !== 'not-signed') throw cause;
    const hint = `this data may be forged. To print it anyway, and review it before you use it: \`${unsignedCommand(invocation)}\``;
    throw new WardenError(cause.code, cause.message, { hint, cause });
  }
}

/** @throws WardenError `usage` */
function requireOneFormat({ options, json }: GetInvocation): void {
  const formats = (['raw', 'yaml', 'asStored'] as const).filter((name) => options[name] === true);
  if (formats.length > 0 && json) throw usageError(`--${flagOf(formats[0]!)} does not work with --json`);
  if (formats.length > 1 && formats[0] === 'raw') throw usageError(`--raw does not work with --${flagOf(formats[1]!)}`);
}

/** @throws WardenError `nothing-found`, `revision-compacted`, or the error of a failed request to the cluster */
async function getLive(invocation: GetInvocation, target: Target): Promise<CommandResult> {
  const { loaded, context, options } = invocation;
  const { signal, config } = context;
  if (options.store !== undefined) throw usageError('--store does not work with `live`');
  const requested = revisionOption(invocation, 'revision');
  const targetArgs = [...invocation.arguments.slice(1), ...selectionFlags(invocation)].map((arg) => displayKey(Buffer.from(arg)));
  const { LiveRange } = await import('../../etcd/kv/live-range.ts');
  const live = new LiveRange(accessOf(clusterOf(config, chosenCluster(loaded))));
  try {
    const bounds = target.selection === undefined ? onlyKey(target.key!) : {};
    const { revision } = await live.pin(bounds, signal, requested);
    const keyring = await loadKeyring(invocation);
    const side = keyring.decrypting(liveSide(live));
    const source = 'the cluster';
    const data = { name: source, backup: undefined, keyring, side };
    const located = await locate(target, side, source, signal);
    if (located.key === undefined) return await (await import('./show-objects.ts')).printObjects(invocation, located.selection, data);
    const { key } = located;
    const found = await live.get(key, signal);
    const range = `the cluster at revision ${revision}`;
    if (found !== undefined) return await showKey(invocation, { ...found, key, at: revision, source: liveJson(revision), range }, data);
    throw (
      (await missingObjectError(located, side, source, signal)) ??
      new WardenError(
        'nothing-found',
        `the cluster has no key ${displayKey(key)}${requested === undefined ? '' : ` at revision ${requested}`}`,
        {
          hint: `a backup may contain it: \`${command('etcd-warden', 'get', 'latest', ...targetArgs)}\``,
        },
      )
    );
  } catch (thrown) {
    const cause = asError(thrown);
    if (!(cause instanceof WardenError) || requested === undefined) throw cause;
    if (cause.code === 'revision-future')
      throw new WardenError('usage', `the cluster has not reached revision ${requested} yet`, { cause });
    if (cause.code !== 'revision-compacted') throw cause;
    const hint = `a backup may contain it: \`${command('etcd-warden', 'get', 'latest', ...targetArgs, '--revision', String(requested))}\``;
    throw new WardenError(cause.code, `revision ${requested} has been compacted in the running cluster`, { hint, cause });
  } finally {
    live.close();
  }
}
