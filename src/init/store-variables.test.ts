import { expect, test } from 'vitest';
import { lackingProviderVariablesOf } from './store-variables.ts';

test('a command gets the service principal of the service only if its shell sets no part of one', () => {
  const principal = { AZURE_TENANT_ID: 'tenant', AZURE_CLIENT_ID: 'client', AZURE_CLIENT_SECRET: 'secret' };
  expect(lackingProviderVariablesOf(principal, {})).toEqual(principal);
  expect(lackingProviderVariablesOf(principal, { AZURE_AUTHORITY_HOST: 'https://login.example.org' })).toEqual({});
});
