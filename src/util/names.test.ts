import { expect, test } from 'vitest';
import { clusterText, memberArgument, memberText } from './names.ts';

test('only the name default gets a noun', () => {
  expect(['default', 'prod'].map(clusterText)).toEqual(['cluster default', 'prod']);
  expect(['default', 'm1'].map(memberText)).toEqual(['member default', 'm1']);
});

test.each(['m1', 'node-a.example.org', 'my member', '0123456789ab', '4c4c4544004d3510804bb4c04f4e3732', 'x/y', '成员'])(
  'a command selects the member %s by its name',
  (name) => {
    expect([memberArgument(name, 'abc'), memberText(name)]).toEqual([name, name]);
  },
);

test.each(['', '--all', ' m1', 'm1/', '8e9e05c52164694d', '0x08e9e05c52164694', 'm1\nreboot'])(
  'a command selects the member %j by its ID',
  (name) => {
    expect(memberArgument(name, 'abc')).toBe('abc');
  },
);

test('a name stays on one line', () => {
  expect(memberText('m3\n\r\u001b')).toBe('m3\\x0a\\x0d\\x1b');
});
