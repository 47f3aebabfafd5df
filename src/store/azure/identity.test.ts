import { expect, test } from 'vitest';
import { withProbeRetry } from './identity.ts';

const token = { token: 'x', expiresOnTimestamp: 0 };
const failure = (name: string) => Object.assign(new Error('no response'), { name });

function fakeCredential(...responses: (typeof token | Error)[]) {
  const waited: unknown[] = [];
  const credential = {
    async getToken(_scopes: string | string[], options?: { requestOptions?: { timeout?: number } }) {
      waited.push(options?.requestOptions?.timeout);
      const response = responses.shift()!;
      if (response instanceof Error) throw response;
      return response;
    },
  };
  return { credential, waited };
}

test('an identity endpoint that does not respond within a second is retried with a longer timeout', async () => {
  const { credential, waited } = fakeCredential(failure('CredentialUnavailableError'), token);
  expect(await withProbeRetry(credential).getToken('storage')).toBe(token);
  expect(waited).toEqual([1_000, 4_000]);
});

test('a rejection is not retried', async () => {
  const { credential, waited } = fakeCredential(failure('AuthenticationError'));
  await expect(withProbeRetry(credential).getToken('storage')).rejects.toThrow('no response');
  expect(waited).toHaveLength(1);
});
