/** Parses Azure keys, SAS tokens and connection strings in the forms that the Azure tools and portal show. */

export interface AzureConnection {
  readonly account: string | undefined;
  readonly key: string | undefined;
  /** Without a leading `?`. */
  readonly sas: string | undefined;
  /** The URL of the Blob service. */
  readonly endpoint: string | undefined;
}

/** The public account of Azurite and of the older emulators. https://learn.microsoft.com/azure/storage/common/storage-use-azurite */
const EMULATOR = {
  account: 'devstoreaccount1',
  key: 'Eby8vdM02xNOcqFlqUwJPLlmEtlCDXJ1OUzFT50uSRZ6IFsuFq2UVErCz4I6tq/K1SZFPTOtr/KBHBeksoGMGw==',
  endpoint: 'http://127.0.0.1:10000/devstoreaccount1',
};

export function parseAccountKey(text: string): string | undefined {
  const key = unquoted(text);
  return /^[A-Za-z0-9+/]{86}==$/.test(key) ? key : undefined;
}

/** Also extracts the token from a full URL. Returns undefined if the text has no signature. */
export function parseSas(text: string): string | undefined {
  const token = unquoted(text)
    .replace(/^[^?]*\?/s, '')
    .replaceAll('&amp;', '&');
  return /(?:^|&)sig=[^&\s]+/.test(token) && !/\s/.test(token) ? token : undefined;
}

/** Returns the validity period of a SAS token. A token with a stored access policy may have neither start nor expiry. */
export function sasPeriod(sas: string): { readonly start: Date | undefined; readonly expiry: Date | undefined } {
  const query = new URLSearchParams(sas);
  const dateOf = (name: string): Date | undefined => {
    const date = new Date(query.get(name) ?? '');
    return Number.isNaN(date.getTime()) ? undefined : date;
  };
  return { start: dateOf('st'), expiry: dateOf('se') };
}

/** Returns undefined if the text has no account, or neither a key nor a SAS token. */
export function parseConnectionString(text: string): AzureConnection | undefined {
  // `az storage account show-connection-string` prints JSON.
  const plain = /"connectionString"\s*:\s*"([^"]+)"/i.exec(text)?.[1] ?? text;
  const fields = new Map<string, string>();
  for (const field of unquoted(plain).split(';')) {
    // Values can contain equals signs too.
    const [, name = '', value = ''] = /^\s*([^=]+?)\s*=\s*(.*?)\s*$/s.exec(field) ?? [];
    fields.set(name.toLowerCase(), value);
  }
  if (fields.get('usedevelopmentstorage')?.toLowerCase() === 'true') return { ...EMULATOR, sas: undefined };
  const account = fields.get('accountname');
  const key = parseAccountKey(fields.get('accountkey') ?? '');
  const sas = parseSas(fields.get('sharedaccesssignature') ?? '');
  const protocol = fields.get('defaultendpointsprotocol')?.toLowerCase() ?? 'https';
  const suffix = fields.get('endpointsuffix') ?? 'core.windows.net';
  const endpoint = fields.get('blobendpoint') ?? (account === undefined ? undefined : `${protocol}://${account}.blob.${suffix}`);
  if (endpoint === undefined || !URL.canParse(endpoint) || (sas === undefined && (key === undefined || account === undefined)))
    return undefined;
  return { account, key, sas, endpoint: endpoint.replace(/\/+$/, '') };
}

/** Shell environment files contain `NAME="text"`. */
function unquoted(text: string): string {
  const value = text.trim().replace(/^(?:export\s+)?AZURE_STORAGE_[A-Z_]+=/, '');
  return /^(["'])(.*)\1$/s.exec(value)?.[2] ?? value;
}
