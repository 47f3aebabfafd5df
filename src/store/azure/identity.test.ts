import { expect, test } from 'vitest';
import { patient } from './identity.ts';

const token = { token: 'x', expiresOnTimestamp: 0 };
const failure = (name: string) => Object.assign(new Error('no response'), { name });

function answering(...answers: (typeof token | Error)[]) {
  const waited: unknown[] = [];
  const credential = {
    async getToken(_scopes: string | string[], options?: { requestOptions?: { timeout?: number } }) {
      waited.push(options?.requestOptions?.timeout);
      const answer = answers.shift()!;
      if (answer instanceof Error) throw answer;
      return answer;
    },
  };
  return { credential, waited };
}

test('an identity endpoint that does not respond within a second is retried with a longer timeout', async () => {
  const { credential, waited } = answering(failure('CredentialUnavailableError'), token);
  expect(await patient(credential).getToken('storage')).toBe(token);
  expect(waited).toEqual([1_000, 4_000]);
});

test('a rejection is not retried', async () => {
  const { credential, waited } = answering(failure('AuthenticationError'));
  await expect(patient(credential).getToken('storage')).rejects.toThrow('no response');
  expect(waited).toHaveLength(1);
});
