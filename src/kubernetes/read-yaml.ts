/** Parses YAML or JSON that users supply, in bounded time and memory. No error quotes the text, which may contain secrets. */
import { Composer, CST, type Document, Lexer, Parser } from 'yaml';
import { asError, usageError } from '../errors.ts';
import { yamlErrorText } from '../util/yaml-errors.ts';
import { boundedTokensOf } from '../util/yaml-limits.ts';
import { isObject, listOf, textOf } from './json.ts';
import type { Json, JsonObject } from './types.ts';

/** @throws Error with a message that completes the sentence `the file ...` */
export function readYamlDocuments(text: string, version: '1.1' | '1.2'): Json[] {
  // YAML forbids some of the whitespace that JSON allows.
  if (/^\s*[[{]/.test(text))
    try {
      // With a reviver, nesting that is too deep for recursive code fails here.
      return [JSON.parse(text, (_, value: Json) => value) as Json];
    } catch {
      // YAML flow style starts with the same characters.
    }
  // As in Kubernetes, the last of two equal keys wins. The check would also take quadratic time.
  const documents = new Composer({ version, uniqueKeys: false, logLevel: 'silent' }).compose(tokensOf(text));
  return Array.from(documents, (document) => valueOf(document, text));
}

function* tokensOf(text: string): Generator<CST.Token> {
  for (const token of boundedTokensOf(text, { CST, Lexer, Parser })) {
    if (token.type === 'error') throw syntaxError({ code: 'UNEXPECTED_TOKEN', pos: [token.offset, token.offset] }, text);
    yield token;
  }
}

function valueOf(document: Document, text: string): Json {
  const [error] = document.errors;
  if (error !== undefined) throw syntaxError(error, text);
  try {
    // The JSON round trip converts dates back to strings.
    return JSON.parse(JSON.stringify(document.toJS() ?? null)) as Json;
  } catch {
    throw new Error('has a YAML alias (*NAME) or merge (<<) that is undefined, circular or expands too far');
  }
}

function syntaxError(error: Parameters<typeof yamlErrorText>[0], text: string): Error {
  const cause = /^[^#\n]*\{\{[- ]+[.$a-z]/m.test(text) ? '; if it is a Helm template, render it with `helm template` first' : '';
  return new Error(`is not valid YAML or JSON: ${yamlErrorText(error, text)}${cause}`);
}

// Reads Kubernetes manifests in the forms that users supply: YAML or JSON, one object, several documents, or a list from `kubectl get`.

/** Parsing takes over 100 bytes of memory per byte of YAML. etcd itself stores no object above 1.5 MiB by default. */
export const MAX_MANIFEST_BYTES = 2 * 2 ** 20;

/**
 * @param name the file name, for error messages
 * @throws WardenError `usage`
 */
export function readManifests(text: string, name: string): JsonObject[] {
  const found = documentsIn(text, name).flatMap(objectsIn);
  if (found.length > 0) return found;
  throw usageError(`${name} contains no Kubernetes object`, 'create the file with `kubectl get statefulset NAME -n NAMESPACE -o yaml`');
}

function documentsIn(text: string, name: string): Json[] {
  try {
    // Kubernetes reads YAML 1.1: `defaultMode: 0440` is octal.
    return readYamlDocuments(text, '1.1');
  } catch (error) {
    throw usageError(`${name} ${asError(error).message}`, 'create the file with `kubectl get statefulset NAME -n NAMESPACE -o yaml`');
  }
}

function objectsIn(value: Json): JsonObject[] {
  if (Array.isArray(value)) return (value as readonly Json[]).flatMap(objectsIn);
  if (!isObject(value)) return [];
  const kind = textOf(value['kind']);
  if (kind.endsWith('List') && Array.isArray(value['items'])) return listOf(value['items']).flatMap(objectsIn);
  return kind === '' ? [] : [value];
}
