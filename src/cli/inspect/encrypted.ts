/** Loads the API server's keys for `get`, and says how to restore the objects that stay encrypted. */
import { join } from 'node:path';
import type { Backup } from '../../catalog/types.ts';
import type { DiffSide } from '../../inspect/diff.ts';
import { Keyring } from '../../inspect/encryption/keyring.ts';
import { fillsPrefix, type UnreadableGroup } from '../../inspect/encryption/unreadable-objects.ts';
import type { Owner, SecretPlace } from '../../inspect/objects/owners.ts';
import { REGISTRY } from '../../kubernetes/resources.ts';
import { shortList } from '../../util/plural.ts';
import { command } from '../../util/quote.ts';
import { clusterSettings, settingsForFile } from '../selection.ts';
import type { GetInvocation } from './flags.ts';
import { decryptCommand, givenKeysOf, putCommand } from './get-command.ts';
import { isPut, LIVE, type Sources } from './shared.ts';

/** The data that `get` shows. */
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
  const { findReadingKeys, readGivenKeys, testedFileOf } = await import('../../inspect/encryption/configurations.ts');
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
  return putCommand(invocation, [owner, '-n', namespace, ...(isImplied ? [] : ['--etcd-prefix', registry || '/'])], '--put');
}
