import { expect, test } from 'vitest';
import { completeCommand } from './complete.ts';
import { missingFlagsFrom } from './suggestion.ts';

test.each([
  ['backup', '--from /a', '--to /a'],
  ['import x.db', '--from /a', '--to /a'],
  ['restore --latest --plan', '--to /a', '--from /a'],
  ['verify', '--from /a --to /b', '--from /a --from /b'],
  ['copy --missing', '--from /a --to /b', '--from /a --to /b'],
])('a suggested `%s` inherits %s as %s', (args, given, expected) => {
  expect(
    completeCommand(
      `etcd-warden ${args}`,
      missingFlagsFrom(() => given.split(' ')),
    ),
  ).toBe(`etcd-warden ${args} ${expected}`);
});
