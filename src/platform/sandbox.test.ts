import { expect, test } from 'vitest';
import { isInHome } from './sandbox.ts';

test.each(['/home', '/root', '/run/user'])('the units hide %s and its files, but no directory that only starts like it', (home) => {
  expect([home, `${home}/backups`, `${home}fs`].map(isInHome)).toEqual([true, true, false]);
});
