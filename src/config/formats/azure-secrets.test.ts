import { describe, expect, test } from 'vitest';
import { parseAccountKey, parseConnectionString, parseSas, sasPeriod } from './azure-secrets.ts';

const KEY = Buffer.alloc(64, 'key').toString('base64');
const PUBLIC = { account: 'acme', key: KEY, sas: undefined, endpoint: 'https://acme.blob.core.windows.net' };

describe('a connection string', () => {
  test.each([
    ['from the portal', `DefaultEndpointsProtocol=https;AccountName=acme;AccountKey=${KEY};EndpointSuffix=core.windows.net`],
    ['with a final semicolon and line break', `AccountName=acme;AccountKey=${KEY};\n`],
    ['in a different letter case, with spaces', `accountname = acme ; ACCOUNTKEY = ${KEY}`],
    ['in quotes, as a shell variable', `export AZURE_STORAGE_CONNECTION_STRING="AccountName=acme;AccountKey=${KEY}"`],
    ['as the Azure CLI prints it', `{\n  "connectionString": "AccountName=acme;AccountKey=${KEY}"\n}`],
  ])('%s is parsed', (_, text) => expect(parseConnectionString(text)).toEqual(PUBLIC));

  test('may have a SAS token, or refer to another cloud or the emulator', () => {
    expect(parseConnectionString('BlobEndpoint=https://acme.blob.core.windows.net/;SharedAccessSignature=sv=2024&sig=a%3D')).toEqual({
      ...PUBLIC,
      account: undefined,
      key: undefined,
      sas: 'sv=2024&sig=a%3D',
    });
    expect(parseConnectionString(`AccountName=acme;AccountKey=${KEY};EndpointSuffix=core.chinacloudapi.cn`)?.endpoint).toBe(
      'https://acme.blob.core.chinacloudapi.cn',
    );
    expect(parseConnectionString('UseDevelopmentStorage=true')?.endpoint).toBe('http://127.0.0.1:10000/devstoreaccount1');
  });

  test.each(['', 'AccountName=acme', `AccountKey=${KEY}`, 'AccountName=acme;AccountKey=short', `BlobEndpoint=nowhere;AccountKey=${KEY}`])(
    '%j is not a connection string',
    (text) => expect(parseConnectionString(text)).toBeUndefined(),
  );
});

test('a key is accepted in quotes, and a truncated key is refused', () => {
  expect(parseAccountKey(` "${KEY}"\n`)).toBe(KEY);
  expect(parseAccountKey(KEY.slice(1))).toBeUndefined();
});

test('a SAS token is parsed on its own, with its question mark and from a URL, and has a validity period', () => {
  const token = 'sv=2024-11-04&st=2026-01-01T00%3A00%3A00Z&se=2026-12-24&sr=c&sp=rcwdl&sig=a%2Bb%3D';
  for (const text of [token, `?${token}\n`, `'${token}'`, `https://acme.blob.core.windows.net/c?${token}`, token.replaceAll('&', '&amp;')])
    expect(parseSas(text)).toBe(token);
  expect(parseSas('sv=2024-11-04&sp=r')).toBeUndefined();
  expect(sasPeriod(token)).toEqual({ start: new Date('2026-01-01T00:00:00Z'), expiry: new Date('2026-12-24T00:00:00Z') });
  expect(sasPeriod('si=policy&sig=x')).toEqual({ start: undefined, expiry: undefined });
});
