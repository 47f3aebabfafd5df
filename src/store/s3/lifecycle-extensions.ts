/** Reads the conditions of lifecycle rules that S3 does not have, and that the SDK therefore drops. */
import { Readable } from 'node:stream';
import { buffer } from 'node:stream/consumers';
import type { GetBucketLifecycleConfigurationCommand, LifecycleRule } from '@aws-sdk/client-s3';
import { descendantsOf, findElements, parseXml, type XmlElement } from './xml.ts';

export interface RuleExtensions {
  /** The rule leaves objects without tags alone if their keys start with one of these. */
  readonly excludedPrefixes?: readonly string[];
  /** Alibaba OSS puts the tags of a rule outside its filter. */
  readonly needsTag?: boolean;
  /** The SDK has dropped an element of the rule, so writing it back would change it. */
  readonly isIncomplete?: boolean;
}

/** @returns a function that adds the extensions to the rules of the response, once the command has run */
export function watchExtensions(
  command: GetBucketLifecycleConfigurationCommand,
): (rules: readonly LifecycleRule[]) => Promise<(LifecycleRule & RuleExtensions)[]> {
  let xml = '';
  command.middlewareStack.add(
    (next) => async (args) => {
      const result = await next(args);
      const response = result.response as { body: Readable };
      const body = await buffer(response.body);
      xml = body.toString();
      response.body = Readable.from([body], { objectMode: false });
      return result;
    },
    { step: 'deserialize', priority: 'low', name: 'watchExtensions' },
  );
  return async (rules) => {
    const sources = findElements(await parseXml(xml), 'Rule');
    return rules.map((rule, index) => ({ ...rule, ...extensionsOf(sources[index], rule) }));
  };
}

/** Alibaba OSS excludes objects with `Not`, and Tencent COS with `PrefixNotEquals`. */
function extensionsOf(source: XmlElement | undefined, parsed: LifecycleRule): RuleExtensions {
  if (source === undefined) return { isIncomplete: true };
  // An exclusion with a tag spares only objects that have both the prefix and the tag.
  const exclusions = findElements(source, 'Not').filter((exclusion) => !needsTag(exclusion));
  const prefixes = [...exclusions.flatMap((exclusion) => findElements(exclusion, 'Prefix')), ...findElements(source, 'PrefixNotEquals')];
  return {
    excludedPrefixes: prefixes.map(({ text }) => text).filter((prefix) => prefix !== ''),
    needsTag: needsTag(source),
    isIncomplete: countElements(parsed) !== descendantsOf(source).length,
  };
}

/** Counts the XML elements inside a parsed value. In a rule, a list has no element of its own. */
function countElements(value: unknown): number {
  if (typeof value !== 'object' || value === null) return 0;
  const children = Object.values(value).flat();
  return children.reduce<number>((count, child) => count + 1 + countElements(child), 0);
}

/** The tags of the exclusions inside the element do not count. */
function needsTag(element: XmlElement): boolean {
  if (element.name === 'Tag') return findElements(element, 'Key').some(({ text }) => text !== '');
  return element.children.filter(({ name }) => name !== 'Not').some(needsTag);
}
