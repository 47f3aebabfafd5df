/** Parses the JSON file of Google's Application Default Credentials. */
import { orUndefined } from '../../util/values.ts';

export interface GoogleCredentials {
  /** Such as `service_account` for a key, `external_account` for federation, or `authorized_user` for a login of gcloud. */
  readonly type: string;
  readonly client_email?: string;
  /** Where federation gets the token of the other identity provider. */
  readonly credential_source?: { readonly file?: string };
  /** The credentials that impersonate a service account. */
  readonly source_credentials?: GoogleCredentials;
}

/** The error of the JSON parser is dropped, because it quotes a part of the text. */
export function parseGoogleCredentials(text: string): GoogleCredentials | undefined {
  const parsed = orUndefined((): { readonly type?: unknown } | null => JSON.parse(text));
  return typeof parsed?.type === 'string' ? (parsed as GoogleCredentials) : undefined;
}
