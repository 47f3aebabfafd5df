import { expect, test } from 'vitest';
import type { AzureStoreConfig } from '../../config/types.ts';
import { resolveAccess } from './credentials.ts';

const key = Buffer.alloc(64, 'k').toString('base64');
const config = { name: 'azure', accountKey: { origin: 'test', read: () => key } } as AzureStoreConfig;

test.each([
  ['an endpoint', { endpoint: 'https://acme-secondary.blob.core.windows.net' }],
  ['an endpoint with the account in its path', { endpoint: 'http://127.0.0.1:10000/acme-secondary' }],
  ['an account', { account: 'acme-secondary' }],
])('requests to the read-only secondary are signed with the name of the primary account: %s', (_, changes) => {
  const { endpoint, credentials } = resolveAccess({ ...config, ...changes }, {});
  expect(endpoint).toContain('acme-secondary');
  expect(credentials).toEqual({ kind: 'key', account: 'acme', key });
});
