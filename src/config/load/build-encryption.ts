/** Builds the encryption settings, with what their origin says about the operator's intent. */
import type { Secret } from '../values.ts';
import type { Section } from './section.ts';

export interface EncryptionConfig {
  readonly recipients: readonly string[];
  readonly identity: Secret | undefined;
  /**
   * * `named`: the file or a flag names the identity.
   * * `found`: it is a credential or an environment variable, or the default file has it for this store.
   * * `borrowed`: it may not fit these backups. The default file has it for other stores, or it is a variable beside a file.
   */
  readonly identityOrigin?: 'named' | 'found' | 'borrowed';
  /**
   * What the default file says about the data of a call with flags.
   * * `inherited`: the key comes from it.
   * * `unread`: a mistake in it may hide a key.
   * * `same-store`: it uses this store, but seemingly for another etcd.
   */
  readonly hostFile?: 'inherited' | 'unread' | 'same-store' | undefined;
  /** A value of `--recipients` is empty, which usually means that a shell variable is not set. */
  readonly hasEmptyRecipientsFlag?: true;
}

export function buildEncryption(section: Section, { recipients, identity }: EncryptionConfig): EncryptionConfig {
  const originOf = (option: string): string => section.entry(`encryption.${option}`).origin.kind;
  const isNamed = ['identity', 'identityFile'].some((option) => ['file', 'flag'].includes(originOf(option)));
  const isBesideFile = !section.context.fileless && ['identity', 'identityFile'].some((option) => originOf(option) === 'environment');
  const hasEmptyRecipientsFlag = section.hasEmptyFlag('encryption.recipients');
  return {
    recipients,
    identity,
    ...(identity !== undefined && { identityOrigin: isNamed ? 'named' : isBesideFile ? 'borrowed' : 'found' }),
    ...(hasEmptyRecipientsFlag && { hasEmptyRecipientsFlag }),
  };
}
