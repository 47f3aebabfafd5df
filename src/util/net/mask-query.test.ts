import { expect, test } from 'vitest';
import { maskQueriesIn, maskQuery, withQueryPlaceholders } from './mask-query.ts';

test.each([
  ['http://{host}:2381/metrics', 'http://{host}:2381/metrics'],
  ['http://{host}:2381/metrics?token=hunter2&a=b=c', 'http://{host}:2381/metrics?token=********&a=********'],
  ['http://a/?hunter2', 'http://a/?********'],
  ['http://a/?aHVudGVyMg==', 'http://a/?********'],
  ['http://a/?t=hun?ter;2#x', 'http://a/?t=********'],
  ['a:2381?t=hunter 2', 'a:2381?t=********'],
])('%s is printed as %s', (url, expected) => {
  expect(maskQuery(url)).toBe(expected);
});

test('in a text, only the queries of URLs are masked', () => {
  expect(maskQueriesIn(`why?a=b url: "HTTP://a/m?t=it's" # 0 0 ? * *`)).toBe('why?a=b url: "HTTP://a/m?t=********" # 0 0 ? * *');
});

test('a command keeps the flag, with a placeholder', () => {
  const args = ['--from', '/a?b=c', '--metrics-url', 'https://a/m?t=hunter2'];
  expect(withQueryPlaceholders(args)).toEqual(args.with(3, 'https://a/m?t=VALUE'));
});
