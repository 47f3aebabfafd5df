/** Builds the signing configuration. */
import { createPublicKey } from 'node:crypto';
import { publicKeyLine, RAW_KEY_LENGTH } from '../../util/ssh-fields.ts';
import { unreadable } from './problems.ts';
import type { SIGNING_OPTIONS } from '../options/signing.ts';
import type { Section } from './section.ts';
import { parsePrivateKey, parsePublicKeys, UnusableKey } from '../formats/signing-keys.ts';
import type { Values } from '../values.ts';
import { orUndefined } from '../../util/fallback.ts';

type Signing = Values<typeof SIGNING_OPTIONS>['signing'] & {
  /**
   * What the default file says about the trusted keys of a call with flags.
   * * `inherited`: they come from it.
   * * `if-signed`: they come from it, and apply only to stores that have a backup with their signature.
   * * `unread`: a mistake in it may hide them, so any signer of a backup counts.
   */
  readonly hostFile?: 'inherited' | 'if-signed' | 'unread' | undefined;
};

export function buildSigning(section: Section, { key, trusted: listed }: Signing): Signing {
  const { fileless, uses } = section.context;
  const isInherited = (path: string): boolean => fileless && section.entry(path).isAdded === true;
  // What is wrong with the default file must not stop a call with flags.
  const trusted = isInherited('signing.trusted') ? listed : trustedKeys(section, listed);
  const isOwn = !['signing.trusted', 'signing.key', 'signing.keyFile'].some(isInherited);
  // A host that only restores may have the same configuration file, but not the key.
  if (isOwn && uses.includes('daemon') && trusted.length > 0 && key !== undefined) {
    // An unusable key has already been reported.
    const own = orUndefined(() => publicLineOf(key.read()));
    if (own !== undefined && !trusted.includes(own))
      section.problem('signing.trusted', 'the public key of signing.key as well', {
        suggestion: `add '${own}', otherwise the backups of this host are not trusted`,
      });
  }
  return { key, trusted };
}

/** An unreadable file stays in the list: it matches no key, whereas an empty list would trust every backup. */
function trustedKeys(section: Section, listed: readonly string[] = []): readonly string[] {
  const { files, uses } = section.context;
  const keys = listed.flatMap((item) => {
    if (item.startsWith('ssh-')) return [item];
    try {
      return parsePublicKeys(files.read(item));
    } catch (error) {
      if (!uses.includes('stores')) return [item];
      if (error instanceof UnusableKey) section.problem('signing.trusted', `${error.message}, in ${item}`);
      else
        section.problem('signing.trusted', 'readable public key files', {
          value: JSON.stringify(item),
          ...unreadable(item, error),
        });
      return [item];
    }
  });
  return [...new Set(keys)];
}

function publicLineOf(text: string): string {
  return publicKeyLine(createPublicKey(parsePrivateKey(text)).export({ type: 'spki', format: 'der' }).subarray(-RAW_KEY_LENGTH));
}
