/** The keys of a store: those in its configuration, and the environment variables that can replace them. */
import { OPTIONS } from './options/table.ts';
import type { Secret, StoreConfig } from './types.ts';

export interface NamedSecret {
  readonly credential: string;
  /** The flag that names its file. */
  readonly flag: string;
  readonly secret: Secret;
}

/** The credentials that the SDKs read from the environment, by store type and credential name. */
export const FROM_ENVIRONMENT: Readonly<Record<StoreConfig['type'], Readonly<Record<string, string>>>> = {
  local: {},
  s3: { 's3-access-key-id': 'AWS_ACCESS_KEY_ID', 's3-secret-access-key': 'AWS_SECRET_ACCESS_KEY' },
  gs: { 'gs-credentials': 'GOOGLE_APPLICATION_CREDENTIALS' },
  azure: {
    'azure-account-key': 'AZURE_STORAGE_KEY',
    'azure-sas-token': 'AZURE_STORAGE_SAS_TOKEN',
    'azure-connection-string': 'AZURE_STORAGE_CONNECTION_STRING',
  },
};

export function secretsOf(store: StoreConfig): NamedSecret[] {
  const values = new Map<string, unknown>(Object.entries(store));
  return OPTIONS[store.type].flatMap(({ format, path, flag }) => {
    const secret = values.get(path) as Secret | undefined;
    return format !== 'secret' || secret === undefined || flag === undefined ? [] : [{ credential: flag, flag: `--${flag}-file`, secret }];
  });
}
