import { expect, test } from 'vitest';
import { mustUpdateFirst, parseTarget, requireUpgrade, recommendedRelease } from './releases.ts';

test.each([
  ['3.6', { minor: 6, patch: undefined }],
  ['v3.6', { minor: 6, patch: undefined }],
  ['3.6.x', { minor: 6, patch: undefined }],
  ['3.6.4', { minor: 6, patch: 4 }],
  ['v3.7.0', { minor: 7, patch: 0 }],
  ['3.8', { minor: 8, patch: undefined }],
  ['v3.8.0-alpha.0', { minor: 8, patch: 0 }],
])('--upgrade accepts %s', (text, target) => {
  expect(parseTarget(text)).toEqual(target);
});

test.each(['', '3', '3.', 'latest', '3.6.4.1', '3.6-rc.1', '3.-6', '3.6 3.7', '２.6'])(
  '--upgrade refuses %j, which is not a release',
  (text) => {
    expect(() => parseTarget(text)).toThrow(
      expect.objectContaining({ code: 'usage', message: expect.stringContaining('needs an etcd release') }),
    );
  },
);

test.each(['3.3', '3.9', '4.0', '2.3', '3.99'])('--upgrade refuses %s, which it does not know', (text) => {
  expect(() => parseTarget(text)).toThrow(expect.objectContaining({ code: 'usage', hint: expect.stringContaining('3.4 to 3.8') }));
});

test('a downgrade is refused, even of a single member', () => {
  const to =
    (text: string, ...versions: string[]) =>
    () =>
      requireUpgrade(parseTarget(text), versions);
  for (const fine of [to('3.6', '3.5.35', '3.6.16'), to('3.6.16', '3.6.16'), to('3.5', '3.4.23', '')]) expect(fine).not.toThrow();
  expect(to('3.5', '3.5.35', '3.6.16')).toThrow(
    expect.objectContaining({ code: 'usage', message: expect.stringMatching(/already runs etcd 3\.6\.16/) }),
  );
  expect(to('3.6.4', '3.6.16')).toThrow(
    expect.objectContaining({ code: 'usage', message: expect.stringMatching(/--upgrade 3\.6\.4: .*downgrade/) }),
  );
});

test('the next minor version requires at least 3.5.26 or 3.6.11', () => {
  const versions = ['3.4.0', '3.5.25', '3.5.26', '3.6.10', '3.6.11', '3.7.0', 'unknown'];
  expect(versions.filter(mustUpdateFirst)).toEqual(['3.5.25', '3.6.10']);
  expect([4, 5, 6, 7].map(recommendedRelease)).toEqual(['3.4.38', '3.5.37', '3.6.18', '3.7.5']);
});
