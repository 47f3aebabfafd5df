/** Prints one key or object for `get`. */
import { refused, WardenError } from '../../errors.ts';
import { mayBeObject } from '../../inspect/display/kubernetes.ts';
import { displayKey, isHarmless } from '../../inspect/display/text.ts';
import { isSecret, showValue } from '../../inspect/display/value.ts';
import { Instructions } from '../../inspect/objects/instructions.ts';
import { isEncryptedAtRest } from '../../mvcc/kubernetes.ts';
import { formatBytes } from '../../util/units.ts';
import type { CommandResult } from '../command.ts';
import { printNote } from '../output/terminal.ts';
import { fields, verbatim } from '../output/text.ts';
import { findRemedies, type ShownData } from './encrypted.ts';
import type { GetInvocation } from './flags.ts';
import { keyJson, leaseJson, valueJson } from './shared.ts';

interface FoundKey {
  readonly key: Buffer;
  readonly value: Buffer;
  readonly createRevision: bigint;
  readonly modRevision: bigint;
  readonly version: bigint;
  readonly lease: bigint;
  /** The requested revision. */
  readonly at: bigint;
  readonly source: Record<string, unknown>;
  /** Describes the source and the revisions at which the key can be read. */
  readonly range: string;
}

export async function showKey(invocation: GetInvocation, found: FoundKey, data: ShownData): Promise<CommandResult> {
  const { options, output } = invocation;
  const { key, value, createRevision, modRevision, version, lease, at, source, range } = found;
  const showSecrets = options.showSecrets === true;
  if (options.raw === true) {
    if (!showSecrets && isSecret(key, value)) throw refused(`${displayKey(key)} is a secret`, 'add --show-secrets to print it');
    if (output.terminal && !isHarmless(value))
      throw refused('the value contains terminal control characters', 'redirect the output to a file, or omit --raw');
    await output.write(value);
    return {};
  }
  const plain = data.keyring.plainOf(key, value);
  if (isEncryptedAtRest(plain)) await reportEncrypted(invocation, found, data);
  const asStored = options.asStored === true;
  if (asStored || options.yaml === true) {
    const { singleManifest } = await import('../../inspect/objects/manifests.ts');
    const instructions = new Instructions();
    await output.write(singleManifest(key, plain, { asStored, showSecrets, instructions }));
    (await import('./show-objects.ts')).printInstructions(output, instructions);
    return {};
  }
  const objects = mayBeObject(plain) ? await import('../../inspect/objects/reader.ts') : undefined;
  const shown = showValue(key, plain, { showSecrets, full: options.full === true, objects });
  const isDecrypted = plain !== value;
  const stored = isDecrypted ? showValue(key, value, { showSecrets }) : shown;
  return {
    json: {
      snapshot: source,
      atRevision: at,
      ...keyJson(key),
      createRevision,
      modRevision,
      version,
      lease: leaseJson(lease),
      ...valueJson(value, { ...stored, kubernetes: shown.kubernetes }),
      object: shown.masked ? null : (objects?.readObject(plain)?.data ?? null),
    },
    text: [
      fields([
        ['key', displayKey(key)],
        ['revision', `${modRevision} (${range})`],
        ['created', String(createRevision)],
        ['version', String(version)],
        ['lease', leaseJson(lease) ?? '-'],
        ['size', formatBytes(value.length)],
        ['content', shown.masked ? `${shown.content}, masked` : shown.content],
        ...(isDecrypted ? [['decrypted', stored.sealedBy ?? ''] as const] : []),
      ]),
      '',
      verbatim(shown.lines.join('\n')),
    ],
  };
}

/** @throws WardenError `nothing-found` if the stored bytes cannot be what the user wants */
async function reportEncrypted(invocation: GetInvocation, { key, value }: FoundKey, data: ShownData): Promise<void> {
  const { yaml, asStored, showSecrets, encryptionConfig } = invocation.options;
  const wantsManifest = yaml === true || asStored === true;
  if (!wantsManifest && showSecrets !== true) return;
  const obstacle = data.keyring.obstacleOf(key, value);
  const message = `Kubernetes has encrypted ${displayKey(key)}, and ${obstacle.reason}`;
  const remedies = await findRemedies(invocation, { ...obstacle, prefix: key, keys: [key], count: 1 }, data);
  if (wantsManifest || encryptionConfig !== undefined) throw new WardenError('nothing-found', message, { hint: remedies.join('; ') });
  printNote(invocation.output, [message, ...remedies].join('; '), 'warning');
}
