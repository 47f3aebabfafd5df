/**
 * Builds the complete `get` commands that hints suggest, as variants of the current one. None inherits --yes, which
 * confirms only what the typed command writes.
 */
import { resolve } from 'node:path';
import { completeCommand } from '../../suggest/complete.ts';
import { displayKey } from '../../inspect/display/text.ts';
import { listText } from '../../util/plural.ts';
import { command, optionalFlag } from '../../util/quote.ts';
import { flagOf } from '../options.ts';
import type { GetInvocation } from './flags.ts';
import { selectionFlags } from './objects.ts';
import { isPut } from './shared.ts';

/** A part that is left out stays as the user typed it. */
export interface GetVariant {
  /** The backup, followed by --at or --revision. */
  readonly source?: readonly string[] | undefined;
  /** The key or the objects. */
  readonly target?: readonly string[] | undefined;
  /** The flags that say what to do with them. */
  readonly action?: readonly string[];
}

const SHOW_FLAGS = ['raw', 'full', 'yaml', 'asStored', 'showSecrets'] as const;
const PUT_FLAGS = ['put', 'putPrefix', 'withLease', 'withoutLease', 'onlyMissing', 'kubernetes', 'acceptCluster'] as const;

export function getCommand(invocation: GetInvocation, variant: GetVariant): string {
  const { source = sourceArgs(invocation), target = targetArgs(invocation), action = actionArgs(invocation) } = variant;
  const [reference = '', ...selector] = source;
  const line = command(
    'etcd-warden',
    'get',
    reference,
    ...target,
    ...selector,
    ...action,
    ...optionalFlag('--store', invocation.options.store),
  );
  // A hint in JSON gets no flags at print time.
  return completeCommand(line, invocation.context.flagsFor ?? (() => []));
}

/** Returns the pipe that creates the objects. */
export function applyCommand(invocation: GetInvocation, variant: GetVariant, encryptionConfig = givenKeysOf(invocation)): string {
  const action = ['--yaml', '--show-secrets', ...optionalFlag('--encryption-config', encryptionConfig)];
  return `${getCommand(invocation, { ...variant, action })} | kubectl apply --server-side -f -`;
}

/** Returns the command that writes the stored bytes of Kubernetes objects. */
export function putCommand(invocation: GetInvocation, target: readonly string[], flag: '--put' | '--put-prefix'): string {
  // Accepting unsigned output does not allow a write.
  const accepted = isPut(invocation) ? givenSwitches(invocation, ['acceptCluster', 'acceptUnsigned']) : [];
  return getCommand(invocation, { target, action: [flag, '--kubernetes', ...accepted] });
}

/** Returns the current command, with the flags that decrypt. */
export function decryptCommand(invocation: GetInvocation, encryptionConfig = givenKeysOf(invocation)): string {
  const format = givenSwitches(invocation, ['yaml', 'asStored']);
  return getCommand(invocation, { action: [...format, '--show-secrets', ...optionalFlag('--encryption-config', encryptionConfig)] });
}

/** Returns the current command, with the flag that prints unsigned data. */
export function unsignedCommand(invocation: GetInvocation): string {
  return getCommand(invocation, { action: [...actionArgs(invocation), '--accept-unsigned'] });
}

/** Says what a suggested --put-prefix writes besides the deleted keys. */
export function overwriteText({ options }: GetInvocation, revision: bigint, examples: readonly Buffer[] = []): string {
  if (options.onlyMissing === true) return 'That leaves the existing keys as they are';
  const names = examples.length === 0 ? '' : `, such as ${listText(examples.map((key) => displayKey(key)))}`;
  return `That also overwrites the keys with this prefix that have changed since revision ${revision}${names}, unless you add --only-missing`;
}

/** Returns the flags of the current put, with all that it has accepted. */
export function putArgs(invocation: GetInvocation): string[] {
  return givenSwitches(invocation, [...PUT_FLAGS, 'acceptUnsigned', 'acceptUnreadable']);
}

export function targetArgs(invocation: GetInvocation): string[] {
  return [...invocation.arguments.slice(1), ...selectionFlags(invocation), ...givenSwitches(invocation, ['allNamespaces', 'base64Key'])];
}

export function givenKeysOf({ options: { encryptionConfig } }: GetInvocation): string | undefined {
  return encryptionConfig === undefined ? undefined : resolve(encryptionConfig);
}

function sourceArgs({ arguments: [reference = ''], options }: GetInvocation): string[] {
  return [reference, ...optionalFlag('--at', options.at), ...optionalFlag('--revision', options.revision)];
}

function actionArgs(invocation: GetInvocation): string[] {
  const switches = givenSwitches(invocation, [...SHOW_FLAGS, ...PUT_FLAGS]);
  return [...switches, ...optionalFlag('--encryption-config', givenKeysOf(invocation))];
}

function givenSwitches({ options }: GetInvocation, names: readonly (keyof GetInvocation['options'])[]): string[] {
  return names.filter((name) => options[name] === true).map((name) => `--${flagOf(name)}`);
}
