/** The chart's schema repeats the syntax of durations and sizes as patterns. */
import fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { parseRate } from '../../src/config/formats/rate.ts';
import { withoutLineBreaks } from '../../src/util/line-breaks.ts';
import { parseBytes, parseDuration, parseHistory, parsePeriod } from '../../src/util/units.ts';
import { AMOUNT_SYNTAX } from '../../tools/kubernetes/chart-amounts.ts';

const TIME_UNITS = ['', 'y', 'mo', 'w', 'd', 'h', 'm', 'min', 'mins', 's', 'ms', 'M', ' h'];
const SIZE_UNITS = ['', ' '].flatMap((space) => ['', 'k', 'K', 'Ki', 'M', 'm', 'Gi', 'T'].map((prefix) => space + prefix));
const RATE_UNITS = ['', 'B', 'b', 'bit', 'Bits'].flatMap((unit) => ['', '/s', 'ps', 'PS', '/sec', ' / Second'].map((per) => unit + per));

const number = fc.constantFrom('0', '1', '007', '30', '1.5');
const joined = (...parts: fc.Arbitrary<string>[]): fc.Arbitrary<string> => fc.tuple(...parts).map((texts) => texts.join(''));
const times = fc.array(joined(number, fc.constantFrom(...TIME_UNITS)), { minLength: 1, maxLength: 3 }).map((terms) => terms.join(''));
const sizes = joined(number, fc.constantFrom(...SIZE_UNITS), fc.constantFrom(...RATE_UNITS));

describe.each([
  ['duration', parseDuration, times, ['30', '1D', '5 min', '5m3h', '1y', '-1s', 'off']],
  ['period', parsePeriod, times, ['30', '6M', '2 days', '1d1y', '1h1d']],
  ['history', parseHistory, times, ['1e4', '10,000', '1mo']],
  ['size', parseBytes, sizes, ['8Gi', '8G', '8gb', '500KB', '1.5', '1MB/s']],
  ['rate', parseRate, sizes, ['10M', '10Mb', '10mbps', '10MB/min']],
] as const)('the pattern for a %s', (format, parse, texts, mistakes) => {
  const pattern = new RegExp(AMOUNT_SYNTAX[format]!.pattern);

  test('accepts whatever the loader accepts', () => {
    const accepts = (text: string): boolean => parse(withoutLineBreaks(text)) === undefined || pattern.test(text);
    fc.assert(fc.property(joined(fc.constantFrom('', '\uFEFF'), texts, fc.constantFrom('', '\r\n')), accepts), { numRuns: 5000 });
  });

  test('rejects the usual mistakes, as the loader does', () => {
    expect(mistakes.filter((text) => pattern.test(text) || parse(text) !== undefined)).toEqual([]);
  });
});
