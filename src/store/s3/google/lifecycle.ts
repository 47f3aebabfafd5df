/** Evaluates Google's lifecycle rules, which have nothing in common with S3's format. All conditions of a rule must match. */
import { minimum } from '../../../util/values.ts';
import { DAY_MS } from '../../../util/units.ts';
import type { Expiry, SampleObject } from '../../types.ts';
import { descendantsOf, findElements, type XmlElement } from '../xml.ts';

/** The values of each condition of a rule that deletes, by the name of its element. One of the values must match. */
export type DeleteRule = ReadonlyMap<string, readonly string[]>;

const STORAGE_CLASSES = ['STANDARD', 'NEARLINE', 'COLDLINE', 'ARCHIVE'];
/** These conditions may have an element for each value. */
const CONDITION_OF_ITEM: Readonly<Record<string, string>> = { Prefix: 'MatchesPrefix', Suffix: 'MatchesSuffix' };

export function deleteRulesOf(document: XmlElement): DeleteRule[] {
  const deleting = findElements(document, 'Rule').filter((rule) => findElements(rule, 'Delete').length > 0);
  return deleting.map(conditionsOf);
}

function conditionsOf(rule: XmlElement): DeleteRule {
  const elements = findElements(rule, 'Condition').flatMap(descendantsOf);
  const conditions = new Map<string, string[]>();
  for (const element of elements.filter(({ children }) => children.length === 0)) {
    const name = CONDITION_OF_ITEM[element.name] ?? element.name;
    conditions.set(name, [...(conditions.get(name) ?? []), element.text]);
  }
  return conditions;
}

/**
 * An expiry silences reports of lost backups, so a rule counts only if it is certain to apply.
 * @param samples with their full keys
 */
export function expiryOf(rules: readonly DeleteRule[], samples: readonly SampleObject[], nowMs: number): Expiry {
  const applying = rules.filter((rule) =>
    samples.some((sample) => [...rule].every(([name, values]) => matchesLiveObject(name, values, sample, nowMs))),
  );
  const ages = applying.map((rule) => Number(rule.get('Age')?.[0] ?? 0) * DAY_MS).filter(Number.isFinite);
  return ages.length === 0 ? {} : { afterMs: minimum(ages) };
}

/** Whether a condition will match a new object, once that is old enough. */
function matchesLiveObject(name: string, values: readonly string[], { key, size }: SampleObject, nowMs: number): boolean {
  const [value = ''] = values;
  switch (name) {
    case 'Age':
      return true;
    case 'IsLive':
      return value.toLowerCase() === 'true';
    case 'NumberOfNewerVersions':
      return Number(value) === 0;
    case 'CreatedBefore':
      return Date.parse(value) > nowMs;
    case 'MatchesPrefix':
      return values.some((prefix) => key.startsWith(prefix));
    case 'MatchesSuffix':
      return size !== undefined && values.some((suffix) => key.endsWith(suffix));
    case 'MatchesStorageClass':
      return STORAGE_CLASSES.every((each) => values.includes(each));
    case 'SizeAboveBytes':
      return size !== undefined && size > Number(value);
    case 'SizeBelowBytes':
      return size !== undefined && size < Number(value);
    default:
      return false;
  }
}

/**
 * A deleted backup has no newer version, so a rule that counts versions never removes it.
 * @param prefix `''`, or the store's prefix with a trailing slash
 */
export function removesOldVersions(rule: DeleteRule, prefix: string): boolean {
  return [...rule].every(([name, values]) => {
    if (name === 'IsLive') return values[0]?.toLowerCase() === 'false';
    return name === 'DaysSinceNoncurrentTime' || matchesLiveObject(name, values, { key: prefix }, Infinity);
  });
}

/** Returns one entry for the list `rule` of a lifecycle configuration. */
export function oldVersionsRule(prefix: string): string {
  const condition = { daysSinceNoncurrentTime: 7, ...(prefix === '' ? {} : { matchesPrefix: [prefix] }) };
  return JSON.stringify({ action: { type: 'Delete' }, condition });
}
