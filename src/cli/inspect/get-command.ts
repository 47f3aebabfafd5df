/** Builds the complete `get` commands that hints suggest. None inherits --yes, which confirms only what the typed command writes. */
import { join, resolve } from 'node:path';
import type { Backup } from '../../catalog/types.ts';
import type { DiffSide } from '../../inspect/diff.ts';
import { fillsPrefix, Keyring, type UnreadableGroup } from '../../inspect/keyring.ts';
import type { Owner, SecretPlace } from '../../inspect/objects/owners.ts';
import { REGISTRY } from '../../kubernetes/resources.ts';
import { completeCommand } from '../../suggest/complete.ts';
import { shortList } from '../../util/words.ts';
import { command, optionalFlag } from '../../util/quote.ts';
import { flagOf } from '../command.ts';
import { clusterSettings, settingsForFile } from '../selection.ts';
import type { GetInvocation } from './flags.ts';
import { selectionFlags } from './objects.ts';
import { isPut, LIVE, type Sources } from './shared.ts';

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
  const storeFlag = optionalFlag('--store', invocation.options.store);
  const line = command('etcd-warden', 'get', reference, ...target, ...selector, ...action, ...storeFlag);
  // A hint in JSON gets no flags at print time.
  return completeCommand(line, invocation.context.flagsFor ?? (() => []));
}

/** Returns the pipe that creates the objects. */
export function applyCommand(
  invocation: GetInvocation,
  variant: GetVariant & { readonly onlyCreates?: boolean },
  encryptionConfig = givenKeysOf(invocation),
): string {
  const action = ['--yaml', '--show-secrets', ...optionalFlag('--encryption-config', encryptionConfig)];
  const kubectl = variant.onlyCreates === true ? 'kubectl create -f -' : 'kubectl apply --server-side -f -';
  return `${getCommand(invocation, { ...variant, action })} | ${kubectl}`;
}

/** Returns the command that writes the stored bytes of Kubernetes objects. */
export function putCommand(invocation: GetInvocation, target: readonly string[], flag: '--put' | '--put-prefix'): string {
  // Accepting unsigned output does not allow a write.
  const accepted = isPut(invocation) ? givenSwitches(invocation, ['acceptCluster', 'acceptUnsigned']) : [];
  return getCommand(invocation, { target, action: [flag, '--kubernetes', ...accepted] });
}

/** Returns the current command, with the flags that decrypt. */
function decryptCommand(invocation: GetInvocation, encryptionConfig = givenKeysOf(invocation)): string {
  const format = givenSwitches(invocation, ['yaml', 'asStored']);
  return getCommand(invocation, { action: [...format, '--show-secrets', ...optionalFlag('--encryption-config', encryptionConfig)] });
}

/** Returns the current command, with the flag that prints unsigned data. */
export function unsignedCommand(invocation: GetInvocation): string {
  return getCommand(invocation, { action: [...actionArgs(invocation), '--accept-unsigned'] });
}

/** Returns the `undelete` for the keys or objects of the current command, or for another target. */
export function undeleteCommand(
  invocation: GetInvocation,
  target: readonly string[] = targetArgs(invocation),
  more: readonly string[] = [],
): string {
  const { options, context } = invocation;
  const prefixFlag = options.putPrefix === true ? ['--prefix'] : [];
  const permissions = isPut(invocation) ? givenSwitches(invocation, ['withLease', 'withoutLease', 'kubernetes']) : [];
  const line = command('etcd-warden', 'undelete', ...target, ...prefixFlag, ...permissions, ...more);
  return completeCommand(line, context.flagsFor ?? (() => []));
}

export function undeleteHint(invocation: GetInvocation, target?: readonly string[], more?: readonly string[]): string {
  return `to undo a deletion: \`${undeleteCommand(invocation, target, more)}\``;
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

// Loads the API server's keys for `get`, and says how to restore the objects that stay encrypted.

export interface ShownData {
  /** The name of the backup, the file or the cluster. */
  readonly name: string;
  readonly backup: Backup | undefined;
  readonly keyring: Keyring;
  /** Its values have passed through the keyring. */
  readonly side: DiffSide;
}

const MAX_NAMED_OWNERS = 10;

export function decrypts({ options }: GetInvocation): boolean {
  return options.showSecrets === true && options.raw !== true && !isPut({ options });
}

/** @throws WardenError `usage` if the file of --encryption-config is unusable */
export async function loadKeyring(invocation: GetInvocation, sources?: Sources): Promise<Keyring> {
  if (!decrypts(invocation)) return new Keyring();
  const { loaded, context } = invocation;
  const { findReadingKeys, readGivenKeys, testedFileOf } = await import('../../inspect/encryption-configurations.ts');
  const given = givenKeysOf(invocation);
  if (given !== undefined) return new Keyring(await readGivenKeys(given));
  const settings = sources?.cluster === undefined ? settingsForFile(loaded) : clusterSettings(loaded, sources.cluster);
  const tested = testedFileOf(sources?.catalog?.backups ?? []);
  const query = { urls: settings?.endpoints ?? [], configured: settings?.kubernetes.encryptionConfig, tested };
  return new Keyring(await findReadingKeys(query, context.signal));
}

/** Returns the ways to these objects, one sentence each. A put is not offered for a key that is known to be gone. */
export async function findRemedies(invocation: GetInvocation, group: UnreadableGroup, { backup, side }: ShownData): Promise<string[]> {
  const withOldKeys = oldKeysAdvice(backup, (file) => decryptCommand(invocation, file));
  switch (group.fault) {
    case 'not-requested':
      return [`to decrypt: \`${decryptCommand(invocation)}\``];
    case 'missing':
    case 'wrong':
      return [withOldKeys];
    case 'no-configuration':
      return [`run this command as root on a control-plane node, or ${withOldKeys}`, ...(await findPutAdvice(invocation, group, side))];
    case 'kms':
      return findPutAdvice(invocation, group, side);
  }
}

/** @param commandWith returns the command that reads with this encryption configuration */
export function oldKeysAdvice(backup: Backup | undefined, commandWith: (file: string) => string): string {
  const tested = backup?.manifest.kubernetes?.configuration;
  if (backup === undefined || tested?.stored !== 'yes') {
    const absent = backup === undefined ? '' : ` (${backup.id} has none among its host files)`;
    return `find a copy of the encryption configuration that has the key${absent}, and give it as FILE: \`${commandWith('FILE')}\``;
  }
  const directory = `host-files-${backup.id}`;
  const exported = command('etcd-warden', 'export', backup.id, '--files', directory);
  return `take the encryption configuration from the backup's host files: \`${exported}\`, then \`${commandWith(join(directory, tested.path))}\`. Delete that directory afterwards`;
}

async function findPutAdvice(invocation: GetInvocation, group: UnreadableGroup, side: DiffSide): Promise<string[]> {
  if (invocation.arguments[0] === LIVE) return ['kubectl can read the objects of the running cluster'];
  const { keys, prefix, count } = group;
  const byPrefix = count > keys.length || (count > 1 && (await fillsPrefix(group, side, invocation.context.signal)));
  const commands = byPrefix
    ? [putCommand(invocation, [prefix.toString()], '--put-prefix')]
    : keys.map((key) => putCommand(invocation, [key.toString()], '--put'));
  const owners = await findOwnerAdvice(invocation, keys[0]!, side);
  return [...owners, ...commands.map((line) => `if the API server still has the key, write the stored bytes back: \`${line}\``)];
}

/** @param key of a value that cannot be read */
export async function findOwnerAdvice(invocation: GetInvocation, key: Buffer, side: DiffSide): Promise<string[]> {
  const { findPossibleOwners, secretPlaceOf } = await import('../../inspect/objects/owners.ts');
  const place = secretPlaceOf(key);
  if (place === undefined) return [];
  const owners = await findPossibleOwners(place, side, invocation.context.signal);
  const risk =
    'the garbage collector deletes a Secret that is put back unless its owner has its old UID, so put a deleted or recreated owner first';
  if (owners.length === 0) return [risk];
  const candidates = `The owner's name is encrypted too; in ${place.namespace}, it may be ${shortList(owners, MAX_NAMED_OWNERS)}`;
  return [`${risk}. ${candidates}. For example: \`${putOwnerCommand(invocation, owners[0]!, place)}\``];
}

export function putOwnerCommand(invocation: GetInvocation, owner: Owner, { registry, namespace }: SecretPlace): string {
  const isImplied = registry === REGISTRY && invocation.options.etcdPrefix === undefined;
  const target = [owner, '-n', namespace, ...(isImplied ? [] : ['--etcd-prefix', registry || '/'])];
  if (invocation.definition?.name !== 'undelete') return putCommand(invocation, target, '--put');
  return completeCommand(command('etcd-warden', 'undelete', ...target, '--kubernetes'), invocation.context.flagsFor ?? (() => []));
}
