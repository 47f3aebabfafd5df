/** Builds the encryption settings, with what their origin says about the operator's intent. */
import { envNameOfFlag } from '../options/option.ts';
import type { Secret } from '../values.ts';
import type { Environment } from './given-values.ts';
import type { GivenValue } from './schema.ts';
import type { Section } from './section.ts';

export interface EncryptionConfig {
  readonly recipients: readonly string[];
  readonly identity: Secret | undefined;
  /**
   * * `named`: the file or a flag names the identity.
   * * `found`: it is a credential or an environment variable, or the ignored default file has it for this store.
   * * `borrowed`: the ignored default file has it for other stores, so it may not fit these backups.
   */
  readonly identityOrigin?: 'named' | 'found' | 'borrowed';
  /** A value of `--recipients` is empty, which usually means that a shell variable is not set. */
  readonly hasEmptyRecipientsFlag?: true;
}

export function buildEncryption(section: Section, { recipients, identity }: EncryptionConfig): EncryptionConfig {
  const originOf = (option: string): string => section.entry(`encryption.${option}`).origin.kind;
  const isNamed = ['identity', 'identityFile'].some((option) => ['file', 'flag'].includes(originOf(option)));
  const givenRecipients = [section.entry('encryption.recipients').given].flat();
  const hasEmptyRecipientsFlag = originOf('recipients') === 'flag' && givenRecipients.some(isEmptyList);
  return {
    recipients,
    identity,
    ...(identity !== undefined && { identityOrigin: isNamed ? 'named' : 'found' }),
    ...(hasEmptyRecipientsFlag && { hasEmptyRecipientsFlag }),
  };
}

export const RECIPIENTS_VARIABLE = envNameOfFlag('recipients');

/** Other environment variables are ignored beside a file. This one applies where the file has no recipients, or data would leak. */
export function addRecipientsVariable(given: Map<string, GivenValue>, env: Environment): void {
  const value = env[RECIPIENTS_VARIABLE];
  if (isEmptyList(value) || !isEmptyList(given.get('encryption.recipients')?.value)) return;
  given.set('encryption.recipients', { value: value!, origin: { kind: 'environment', name: RECIPIENTS_VARIABLE } });
}

function isEmptyList(value: GivenValue['value'] | undefined): boolean {
  return /^[\s,]*$/.test(String(value ?? ''));
}
