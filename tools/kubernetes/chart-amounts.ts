/**
 * Describes durations, sizes and rates for the chart: their syntax for its schema, and their limits for _checks.tpl. The
 * chart must accept whatever src/util/units.ts accepts. Helm's regular expressions have no lookaround.
 */
import type { FormatName, Option } from '../../src/config/options/option.ts';
import { OPTIONS } from '../../src/config/options/table.ts';
import { DURATION_UNITS, parsePeriod, SIZE_UNITS } from '../../src/util/units.ts';

const NUMBER = String.raw`\d+(\.\d+)?`;
const term = (unit: string): string => `(${NUMBER}${unit})?`;

const DURATION = `0|${DURATION_UNITS.map(([unit]) => term(unit)).join('')}`;
const PERIOD = `${term('y')}${term('mo?')}(0|${DURATION_UNITS.map(([unit]) => term(unit === 'm' ? 'm(ins?)?' : unit)).join('')})`;
const SIZE = String.raw`\d+|${NUMBER} ?(${SIZE_UNITS.map(([unit]) => unit).join('|')})`;
const BYTE_RATE = `(${SIZE})( ?/ ?[sS]([eE][cC]([oO][nN][dD])?)?|[pP][sS])?`;
const BIT_RATE = `${NUMBER} ?(([kKmMgGtT]i?)?[bB]its?(/s|/sec)?|([kKMGT]i?)?b(ps|/s|/sec))`;
/** The loader removes these around a value. */
const LINE_BREAKS = '[\\r\\n\uFEFF]*';

interface Syntax {
  readonly pattern: string;
  /** The values that need no unit. */
  readonly integers: { readonly minimum: number; readonly maximum?: number };
}

function syntaxOf(pattern: string, integers: Syntax['integers']): Syntax {
  return { pattern: `^${LINE_BREAKS}(${pattern})${LINE_BREAKS}$`, integers };
}

export const AMOUNT_SYNTAX: Readonly<Partial<Record<FormatName, Syntax>>> = {
  duration: syntaxOf(DURATION, { minimum: 0, maximum: 0 }),
  period: syntaxOf(PERIOD, { minimum: 0, maximum: 0 }),
  history: syntaxOf(String.raw`[1-9]\d{0,14}|${DURATION}`, { minimum: 1 }),
  size: syntaxOf(SIZE, { minimum: 0 }),
  rate: syntaxOf(`${BYTE_RATE}|${BIT_RATE}`, { minimum: 0 }),
};

/** Returns the content of files/limits.json. */
export function amountLimits(): object {
  const { daemon, cluster, ...stores } = OPTIONS;
  const year = parsePeriod('1y')!;
  // The loader counts up to half a day more for a month, so the chart never takes a period for longer than it is.
  const periodUnits = { y: year, mo: year / 12, min: parsePeriod('1min') };
  return {
    units: { ...periodUnits, ...Object.fromEntries([...DURATION_UNITS, ...SIZE_UNITS]) },
    global: limitsOf(daemon),
    cluster: limitsOf(cluster),
    store: limitsOf(Object.values(stores).flat()),
  };
}

function limitsOf(options: readonly Option[]): object {
  const amounts = options.filter(({ format }) => Object.hasOwn(AMOUNT_SYNTAX, format));
  // `history` rejects 0 in any unit.
  return Object.fromEntries(amounts.map(({ path, format, min, max }) => [path, { min: format === 'history' ? '1ms' : min, max }]));
}
