import { describe, expect, test } from 'vitest';
import { faultError } from '../faults.ts';
import { describeFault, diagnose } from './faults.ts';
import type { AzureCredentials } from './credentials.ts';

const NOW = Date.parse('2026-12-21T12:00:00Z');
const SAS: AzureCredentials = { kind: 'sas', sas: 'se=2027-01-01&sig=x', from: 'file /etc/sas' };
const KEY: AzureCredentials = { kind: 'key', account: 'acme', key: 'x' };

/** Builds an error as the SDK throws it. */
function sdkError(status: number, code: string, message = '', detail = ''): Error {
  const bodyAsText = `<Error><Code>${code}</Code><AuthenticationErrorDetail>${detail}</AuthenticationErrorDetail></Error>`;
  const headers = new Map([
    ['x-ms-error-code', code],
    ['date', new Date(NOW).toUTCString()],
  ]);
  return Object.assign(new Error(message), { code, statusCode: status, response: { headers, bodyAsText } });
}

function reported(error: Error, credentials: AzureCredentials): { message: string; hint: string | undefined } {
  const diagnosis = diagnose(error, NOW);
  const { message, hint } = faultError(diagnosis, 'LIST', 1, error, (each, text) => describeFault(each, text, credentials, NOW));
  return { message, hint };
}

describe('an Azure error', () => {
  test('is reported in one line, without the signed string', () => {
    const long = 'Server failed to authenticate the request.\nRequestId:1\nTime:2026';
    const signed = "The MAC signature found in the HTTP request 'c2VjcmV0' is not the same. Server used following string to sign: 'GET";
    expect(reported(sdkError(403, 'AuthenticationFailed', long, signed), KEY).message).toBe(
      'LIST failed, because the credentials were rejected: AuthenticationFailed (403): Server failed to authenticate the request; the signature does not match',
    );
  });

  test.each([
    [403, 'AuthorizationFailure', KEY, /firewall/],
    [403, 'KeyBasedAuthenticationNotPermitted', KEY, /use an identity/],
    [403, 'AuthorizationPermissionMismatch', KEY, /Storage Blob Data Contributor/],
    [403, 'AuthorizationPermissionMismatch', SAS, /permissions read, create/],
    [400, 'AccountRequiresHttps', KEY, /https/],
  ] as const)('%i %s has a remedy', (status, code, credentials, hint) =>
    expect(reported(sdkError(status, code), credentials).hint).toMatch(hint),
  );

  test('for a truncated download is transient, although the SDK gives it no code', () => {
    const error = new Error('Data corruption failure: received less data than required and reached maxRetires limitation.');
    expect(diagnose(error, NOW).fault).toBe('transient');
  });

  test('for an unknown host suggests checking the account name', () => {
    const error = Object.assign(new Error('getaddrinfo ENOTFOUND acem.blob.core.windows.net'), { code: 'ENOTFOUND' });
    expect(reported(error, KEY).hint).toContain('name of the storage account');
  });
});
