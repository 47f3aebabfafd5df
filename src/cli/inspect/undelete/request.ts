/** Parses the arguments of `undelete`, and builds the commands that it suggests. */
import { usageError } from '../../../errors.ts';
import { isIdPrefix } from '../../../format/ids.ts';
import type { Target } from '../../../inspect/objects/locate.ts';
import type { DeletionSelection } from '../../../inspect/undelete/deletions.ts';
import { command } from '../../../util/quote.ts';
import { repeatCommand } from '../../rerun.ts';
import { sinceOption } from '../change-log.ts';
import type { GetInvocation, UndeleteInvocation } from '../flags.ts';
import { targetOf } from '../objects.ts';

export interface UndeleteRequest extends DeletionSelection {
  readonly target: Target;
}

/** @throws WardenError `usage` */
export function requestOf(invocation: UndeleteInvocation): UndeleteRequest {
  const { arguments: args, options } = invocation;
  const [first, ...others] = args;
  const namesBackup = first !== undefined && (isIdPrefix(first) || (first === 'latest' && options.prefix !== true));
  if (namesBackup && options.base64Key !== true)
    throw usageError(
      `undelete brings back keys, not backups, and ${first} names a backup`,
      others.length > 0
        ? `omit the backup: \`${repeatCommand({ ...invocation, arguments: others }, [], ['--yes'])}\``
        : `name a key, as in \`etcd-warden undelete /app/settings\`. To restore a whole backup, use \`${command('etcd-warden', 'restore', first, '--plan')}\`. A versioned bucket may still have a deleted one: \`etcd-warden list --include-deleted\``,
    );
  if (first === undefined && options.namespace === undefined)
    throw usageError('no key or object was specified', 'for example: `etcd-warden undelete /app/ --prefix`');
  if (options.revision !== undefined && options.since !== undefined) throw usageError('--since does not work with --revision');
  if (first?.startsWith('/') === true && others.length > 0) throw usageError('undelete takes one key', 'for several keys, use --prefix');
  const target = targetOf(asGet(invocation, { source: 'latest' }), args);
  if (options.prefix === true && target.certain) throw usageError('--prefix requires a key prefix', 'omit it for Kubernetes objects');
  if (target.key?.length === 0 && options.prefix !== true) throw usageError('the key is empty', 'for all keys, add --prefix');
  const hasLeasePolicy = options.withLease === true || options.withoutLease === true;
  return { target, ...revisionsOf(options.revision), sinceMs: sinceOption(invocation), sinceText: options.since, hasLeasePolicy };
}

function revisionsOf(text: string | undefined): Pick<UndeleteRequest, 'from' | 'last'> {
  if (text === undefined) return { from: undefined, last: undefined };
  const [, from, last] = /^([1-9]\d{0,17})(?:-([1-9]\d{0,17}))?$/u.exec(text) ?? [];
  if (from === undefined || BigInt(last ?? from) < BigInt(from))
    throw usageError(`--revision must be a revision such as 120, or a range such as 120-180, not ${JSON.stringify(text)}`);
  return { from: BigInt(from), last: last === undefined ? undefined : BigInt(last) };
}

/** Returns the current command for other deletions. It does not inherit --yes, which confirms only what the typed command writes. */
export function commandFor(invocation: UndeleteInvocation, revisions: string, leaseFlag?: string): string {
  const replaced = leaseFlag === undefined ? [] : ['--with-lease', '--without-lease'];
  const prefixFlag = invocation.options.prefix === true ? ['--prefix'] : [];
  const added = [...prefixFlag, '--revision', revisions, ...(leaseFlag === undefined ? [] : [leaseFlag])];
  return repeatCommand(invocation, added, ['--yes', '--dry-run', '--prefix', '--since', '--revision', ...replaced]);
}

interface GetEquivalent {
  /** A backup ID, `latest` or `live`. */
  readonly source: string;
  readonly revision?: bigint | undefined;
  readonly options?: GetInvocation['options'];
}

/** `undelete` reads and writes with the code of `get`, and suggests its commands. */
export function asGet(invocation: UndeleteInvocation, { source, revision, options }: GetEquivalent): GetInvocation {
  const { prefix: _prefix, since: _since, ...shared } = invocation.options;
  return {
    ...invocation,
    arguments: [source, ...invocation.arguments],
    options: { ...shared, revision: revision?.toString(), ...options },
  };
}
