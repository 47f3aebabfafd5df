/** Reads the conditions of lifecycle rules that S3 does not have, and that the SDK therefore drops. */
import { Readable } from 'node:stream';
import { buffer } from 'node:stream/consumers';
import type { GetBucketLifecycleConfigurationCommand, LifecycleRule } from '@aws-sdk/client-s3';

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
): (rules: readonly LifecycleRule[]) => (LifecycleRule & RuleExtensions)[] {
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
  return (rules) => {
    const sources = contentsOf(xml, 'Rule');
    return rules.map((rule, index) => ({ ...rule, ...extensionsOf(sources[index] ?? '', rule) }));
  };
}

/** Alibaba OSS excludes objects with `Not`, and Tencent COS with `PrefixNotEquals`. */
function extensionsOf(xml: string, parsed: LifecycleRule): RuleExtensions {
  // An exclusion with a tag spares only objects that have both the prefix and the tag.
  const exclusions = contentsOf(xml, 'Not').filter((exclusion) => !hasTag(exclusion));
  const prefixes = [...exclusions.flatMap((exclusion) => contentsOf(exclusion, 'Prefix')), ...contentsOf(xml, 'PrefixNotEquals')];
  const sentElements = xml.match(/<\w/g)?.length ?? 0;
  return {
    excludedPrefixes: prefixes.filter((prefix) => prefix !== '').map(unescapeXml),
    needsTag: hasTag(xml.replaceAll(elements('Not'), '')),
    isIncomplete: countElements(parsed) !== sentElements,
  };
}

/** Counts the XML elements inside a parsed value. In a rule, a list has no element of its own. */
function countElements(value: unknown): number {
  if (typeof value !== 'object' || value === null) return 0;
  const children = Object.values(value).flat();
  return children.reduce<number>((count, child) => count + 1 + countElements(child), 0);
}

const elements = (name: string): RegExp => new RegExp(`<${name}(?:\\s[^>]*)?>([^]*?)</${name}>`, 'g');

function contentsOf(xml: string, name: string): string[] {
  return Array.from(xml.matchAll(elements(name)), ([, content]) => content!);
}

function hasTag(xml: string): boolean {
  return contentsOf(xml, 'Tag').some((tag) => contentsOf(tag, 'Key').some((key) => key !== ''));
}

const ENTITIES: Readonly<Record<string, string>> = { amp: '&', lt: '<', gt: '>', quot: '"', apos: "'" };

function unescapeXml(text: string): string {
  return text.replaceAll(/&(?:#(x[\da-f]{1,5}|\d{1,6})|(\w+));/gi, (entity, number?: string, name?: string) =>
    number === undefined ? (ENTITIES[name!] ?? entity) : String.fromCodePoint(Number(`0${number}`)),
  );
}
