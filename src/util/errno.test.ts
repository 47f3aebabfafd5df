import { stat } from 'node:fs/promises';
import { expect, test } from 'vitest';
import { ignoreErrno, isErrno } from './errno.ts';

test('only the named errors are ignored', async () => {
  const belowFile = `${import.meta.filename}/child`;
  await expect(stat(belowFile).catch(ignoreErrno('ENOENT', 'ENOTDIR'))).resolves.toBeUndefined();
  await expect(stat(belowFile).catch(ignoreErrno('ENOENT'))).rejects.toMatchObject({ code: 'ENOTDIR' });
});

test.each([undefined, null, 'ENOENT', new Error('ENOENT')])('%s has no error code', (thrown) => {
  expect(isErrno(thrown, 'ENOENT')).toBe(false);
});
