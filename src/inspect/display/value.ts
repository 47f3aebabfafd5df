/** Formats values for a terminal and masks secrets. */
import { isDeepStrictEqual } from 'node:util';
import type { JsonObject, StoredObject } from '../../kubernetes/types.ts';
import { isRecord, tryParseJson } from '../../util/values.ts';
import { count } from '../../util/words.ts';
import { formatBytes } from '../../util/units.ts';
import {
  encryptionOf,
  isKubernetesProtobuf,
  kubernetesInJson,
  type KubernetesObject,
  parseKubernetes,
  secretEntries,
} from './kubernetes.ts';
import { isText, safeLine, safeLines } from './text.ts';

/** `sealed`: encrypted by the Kubernetes API server. */
export type ContentKind = 'empty' | 'text' | 'json' | 'kubernetes' | 'sealed' | 'binary';

export interface ShownValue {
  readonly content: ContentKind;
  /** The Kubernetes object in a protobuf or JSON value. Its strings are not escaped: use {@link safeLine}. */
  readonly kubernetes: KubernetesObject | undefined;
  /** The encryption provider, version and key name, such as `aescbc:v1:key1`. */
  readonly sealedBy: string | undefined;
  readonly masked: boolean;
  /** The lines are safe to print on a terminal. */
  readonly lines: readonly string[];
}

/** Implemented by ../objects/reader.ts, which is loaded lazily. */
export interface ObjectReader {
  readObject(value: Buffer): StoredObject | undefined;
  objectLines(data: JsonObject): string[];
}

export interface ShowOptions {
  /** Without this reader, protobuf and CBOR objects are shown as bytes. */
  readonly objects?: ObjectReader | undefined;
  readonly showSecrets?: boolean | undefined;
  /** Show a binary value in full. */
  readonly full?: boolean | undefined;
}

const SHOW_HINT = '--show-secrets shows it';

export function isSecret(key: Buffer, value: Buffer): boolean {
  return isSecretKey(key) || holdsSecret(value, jsonOf(value));
}

export function showValue(key: Buffer, value: Buffer, options: ShowOptions = {}): ShownValue {
  const shown = { kubernetes: undefined, sealedBy: undefined, masked: false };
  if (value.length === 0) return { ...shown, content: 'empty', lines: [] };
  const json = jsonOf(value);
  const secret = options.showSecrets !== true && (isSecretKey(key) || holdsSecret(value, json));
  const object = json === undefined ? options.objects?.readObject(value) : undefined;
  const hex = (bytes: Buffer): string[] => (options.full === true ? hexLines(bytes, bytes.length) : hexLines(bytes));

  const encryption = encryptionOf(value);
  if (encryption !== undefined) {
    const head = `encrypted at rest by Kubernetes (${safeLine(encryption)}), ${formatBytes(value.length)}`;
    return { ...shown, content: 'sealed', sealedBy: encryption, masked: secret, lines: secret ? [head, SHOW_HINT] : [head, ...hex(value)] };
  }
  if (object !== undefined && !secret) {
    const masked = options.showSecrets !== true && holdsSecretContent(object.data);
    const lines = options.objects!.objectLines(masked ? (maskJson(object.data) as JsonObject) : object.data);
    const { apiVersion, kind, namespace, name, encoding } = object;
    const kubernetes = { apiVersion, kind, namespace, name };
    const head = `${describeObject(kubernetes)}, ${encoding}, ${formatBytes(value.length)}`;
    return { ...shown, content: 'kubernetes', kubernetes, masked, lines: [head, ...lines] };
  }
  if (isKubernetesProtobuf(value)) {
    const parsed = parseKubernetes(value);
    const head = parsed === undefined ? 'unreadable Kubernetes protobuf' : `${describeObject(parsed.object)}, protobuf`;
    const lines = secret ? maskedProtobuf(value, parsed?.object.kind === 'Secret' ? parsed.raw : undefined) : hex(value);
    return {
      ...shown,
      content: 'kubernetes',
      kubernetes: parsed?.object,
      masked: secret,
      lines: [`${head}, ${formatBytes(value.length)}`, ...lines],
    };
  }
  if (json !== undefined) {
    const kubernetes = kubernetesInJson(json);
    const masked = secret ? maskJson(json) : json;
    // If nothing was masked, the secret part is unknown: the key is secret but holds no Secret, or a field is duplicated.
    if (secret && isDeepStrictEqual(masked, json))
      return { ...shown, content: 'json', kubernetes, masked: true, lines: [fullyMasked(value)] };
    const text = secret ? JSON.stringify(masked, null, 2) : (indentJson(value.toString()) ?? value.toString());
    return { ...shown, content: 'json', kubernetes, masked: secret, lines: safeLines(text) };
  }
  const content = isText(value) ? 'text' : 'binary';
  if (secret) return { ...shown, content, masked: true, lines: [fullyMasked(value)] };
  return {
    ...shown,
    content,
    lines: content === 'text' ? safeLines(value.toString()) : [`binary, ${formatBytes(value.length)}`, ...hex(value)],
  };
}

/** Describes a value in one line of at most `length` characters. */
export function previewValue(key: Buffer, value: Buffer, options: ShowOptions & { readonly length?: number } = {}): string {
  const shown = showValue(key, value, options);
  const text = previewOf(shown, value);
  const length = options.length ?? 60;
  // A character has at most two code units, and a value can have a million.
  const start = text.slice(0, 2 * (length + 1));
  const characters = [...start];
  return characters.length > length ? `${characters.slice(0, length - 3).join('')}...` : text;
}

/** Formats an object as `v1 ConfigMap default/settings`. */
function describeObject({ apiVersion, kind, namespace, name }: KubernetesObject): string {
  const qualifiedName = namespace === '' ? name : `${namespace}/${name}`;
  return safeLine([apiVersion, kind, qualifiedName].filter((part) => part !== '').join(' '));
}

function previewOf(shown: ShownValue, value: Buffer): string {
  const mask = shown.masked ? ' (masked)' : '';
  if (shown.kubernetes !== undefined) return `${describeObject(shown.kubernetes)}${mask}`;
  if (shown.masked) return `(masked, ${formatBytes(value.length)})`;
  if (shown.content === 'text') return shown.lines.join(' ');
  if (shown.content === 'json') return shown.lines.map((line) => line.trim()).join(' ');
  return shown.content === 'empty' ? 'empty' : shown.lines[0]!;
}

function maskedProtobuf(value: Buffer, raw: Buffer | undefined): string[] {
  const entries = raw === undefined ? undefined : secretEntries(raw);
  if (entries === undefined || entries.length === 0) return [fullyMasked(value)];
  return [...entries.map(({ name, bytes }) => `${safeLine(name)}: (masked, ${count(bytes, 'byte')})`), SHOW_HINT];
}

function fullyMasked(value: Buffer): string {
  return `(masked, ${formatBytes(value.length)}; ${SHOW_HINT})`;
}

function jsonOf(value: Buffer): unknown {
  return isText(value) ? parseJson(value.toString()) : undefined;
}

const BYTES_PER_LINE = 16;

const MAX_HEX_BYTES = 256;

/** Shows bytes like `hexdump -C`. */
function hexLines(bytes: Buffer, limit: number = MAX_HEX_BYTES): string[] {
  const shown = bytes.subarray(0, limit);
  const lines: string[] = [];
  for (let at = 0; at < shown.length; at += BYTES_PER_LINE) {
    const part = shown.subarray(at, at + BYTES_PER_LINE);
    const pairs = Array.from(part, (byte) => byte.toString(16).padStart(2, '0'));
    const columns = `${pairs.slice(0, 8).join(' ')}  ${pairs.slice(8).join(' ')}`;
    lines.push(`${at.toString(16).padStart(8, '0')}  ${columns.padEnd(BYTES_PER_LINE * 3)}  |${printableAscii(part)}|`);
  }
  const left = bytes.length - shown.length;
  if (left > 0) lines.push(`... ${count(left, 'more byte')}`);
  return lines;
}

function printableAscii(bytes: Buffer): string {
  return Array.from(bytes, (byte) => (byte >= 0x20 && byte < 0x7f ? String.fromCharCode(byte) : '.')).join('');
}

// Indents JSON. Operates on the text, to preserve numbers beyond 2^53 and the order of fields.

/** In deeper documents, lines would be mostly indentation. */
const MAX_INDENT_DEPTH = 100;
const INDENT = '  ';

/** @returns undefined unless the text is a JSON object or array */
export function parseJson(text: string): unknown {
  return /^\s*[{[]/u.test(text) ? tryParseJson(text) : undefined;
}

/** @param text valid JSON. @returns undefined for a document deeper than {@link MAX_INDENT_DEPTH} */
function indentJson(text: string): string | undefined {
  const parts: string[] = [];
  let depth = 0;
  let opened = false; // Whether the previous token opened an object or array.
  for (const token of tokensOf(text)) {
    const closes = token === '}' || token === ']';
    if (closes) depth -= 1;
    // Start a new line after an opening bracket and before a closing one, except between `{}` or `[]`.
    if (opened !== closes) parts.push(newline(depth));
    opened = token === '{' || token === '[';
    if (opened) depth += 1;
    if (depth > MAX_INDENT_DEPTH) return undefined;
    parts.push(token === ':' ? ': ' : token);
    if (token === ',') parts.push(newline(depth));
  }
  return parts.join('');
}

/** Uses no regular expression, because strings of a megabyte are common. */
function* tokensOf(text: string): Generator<string, void, undefined> {
  for (let at = 0; at < text.length;) {
    const character = text[at]!;
    let end = at + 1;
    if (character === '"') {
      while (text[end] !== '"') end += text[end] === '\\' ? 2 : 1;
      end += 1;
    } else if (!PUNCTUATION.has(character) && !BLANK.has(character)) {
      while (end < text.length && !PUNCTUATION.has(text[end]!) && !BLANK.has(text[end]!)) end += 1;
    }
    if (!BLANK.has(character)) yield text.slice(at, end);
    at = end;
  }
}

const PUNCTUATION: ReadonlySet<string> = new Set('{}[],:');
const BLANK: ReadonlySet<string> = new Set(' \t\r\n');

function newline(depth: number): string {
  return `\n${INDENT.repeat(depth)}`;
}

// Masks Kubernetes Secrets, detected by key or kind, and the RKE2 and k3s keys under `/bootstrap/`. When in doubt, a
// value is masked, because a single flag reveals it.

/** `secrets` as the first or second segment (`/registry/secrets/`), or anywhere before a namespace and a name. */
const SECRET_KEY = /^\/*(?:[^/]+\/+)?secrets\/|(?:^|\/)secrets\/+[^/]+\/+[^/]|^\/*bootstrap\//u;

/**
 * Matches a Secret in text. The first two patterns match YAML, with `kind: Secret` on its own line or between braces.
 * The third matches JSON that is invalid, has a duplicate field, or is embedded in a string with escaped quotes.
 */
const SECRET_TEXT = new RegExp(
  [
    /^[ \t-]*["']?kind["']?[ \t]*:[ \t]*(?:!!str[ \t]+)?["']?Secret(?:List)?["']?[ \t]*(?:#.*)?\r?$/u,
    /[{,]\s*kind\s*:\s*["']?Secret(?:List)?["']?\s*[,}]/u,
    /["']kind\\*["']\s*:\s*\\*["']Secret(?:List)?\\*["']/u,
  ]
    .map(({ source }) => source)
    .join('|'),
  'mu',
);

/**
 * Deeper than any Kubernetes manifest. Deeper values are masked without being read, so that a malicious document cannot
 * exhaust the stack.
 */
const MAX_DEPTH = 200;

const PUBLIC_FIELDS: ReadonlySet<string> = new Set(['apiVersion', 'kind', 'type', 'immutable']);
const PUBLIC_METADATA: ReadonlySet<string> = new Set([
  'name',
  'namespace',
  'uid',
  'resourceVersion',
  'generation',
  'creationTimestamp',
  'deletionTimestamp',
  'labels',
]);

export function isSecretKey(key: Buffer): boolean {
  return SECRET_KEY.test(key.toString('latin1'));
}

/** Whether a value contains a Kubernetes Secret as protobuf, JSON or YAML, possibly nested in other objects. */
function holdsSecret(value: Buffer, json: unknown): boolean {
  const kubernetes = parseKubernetes(value);
  if (kubernetes !== undefined) return isSecretKind(kubernetes.object.kind);
  if (json !== undefined && containsSecret(json, 0)) return true;
  return SECRET_TEXT.test(value.toString('latin1'));
}

/**
 * Whether an object is or contains a Secret with data. Unlike {@link holdsSecret}, this ignores mere references, such
 * as `certificateRefs: [{ kind: Secret, name: tls }]`.
 */
export function holdsSecretContent(value: unknown, depth = 0): boolean {
  if (depth > MAX_DEPTH) return true;
  if (Array.isArray(value)) return value.some((item: unknown) => holdsSecretContent(item, depth + 1));
  if (typeof value === 'string') return isSecretText(value) && /data/iu.test(value);
  if (!isRecord(value)) return false;
  const { kind } = value;
  if (kind === 'SecretList' || (kind === 'Secret' && (isRecord(value['data']) || isRecord(value['stringData'])))) return true;
  return Object.values(value).some((item) => holdsSecretContent(item, depth + 1));
}

/** Replaces the content of Secrets with its length. */
function maskJson(value: unknown, depth = 0): unknown {
  if (depth > MAX_DEPTH) return '(masked: too deep)';
  if (Array.isArray(value)) return value.map((item: unknown) => maskJson(item, depth + 1));
  if (isSecretText(value)) return `(masked, ${Buffer.byteLength(value)} bytes)`;
  if (!isRecord(value)) return value;
  if (value['kind'] === 'Secret') return maskSecret(value);
  // The items of a SecretList have no kind.
  const list = value['kind'] === 'SecretList' && Array.isArray(value['items']);
  return Object.fromEntries(
    Object.entries(value).map(([name, item]) => [
      name,
      list && name === 'items'
        ? (item as unknown[]).map((one) => (isRecord(one) ? maskSecret(one) : '(masked)'))
        : maskJson(item, depth + 1),
    ]),
  );
}

function containsSecret(value: unknown, depth: number): boolean {
  if (depth > MAX_DEPTH) return true;
  if (Array.isArray(value)) return value.some((item: unknown) => containsSecret(item, depth + 1));
  if (isSecretText(value)) return true;
  if (!isRecord(value)) return false;
  if (typeof value['kind'] === 'string' && isSecretKind(value['kind'])) return true;
  return Object.values(value).some((item) => containsSecret(item, depth + 1));
}

/** Annotations and Helm values contain manifests as strings. */
function isSecretText(value: unknown): value is string {
  return typeof value === 'string' && SECRET_TEXT.test(value);
}

function isSecretKind(kind: string): boolean {
  return kind === 'Secret' || kind === 'SecretList';
}

function maskSecret(secret: Readonly<Record<string, unknown>>): Record<string, unknown> {
  return Object.fromEntries(
    Object.entries(secret).map(([name, value]) => {
      if (PUBLIC_FIELDS.has(name) && !isNested(value)) return [name, value];
      if (name === 'metadata' && isRecord(value)) return [name, maskMetadata(value)];
      if ((name === 'data' || name === 'stringData') && isRecord(value)) return [name, maskEach(value, name === 'data')];
      return [name, '(masked)'];
    }),
  );
}

/** Masks annotations too, because `kubectl apply` stores a copy of the Secret in one of them. */
function maskMetadata(metadata: Readonly<Record<string, unknown>>): Record<string, unknown> {
  return Object.fromEntries(
    Object.entries(metadata).map(([name, value]) => {
      if (PUBLIC_METADATA.has(name)) return [name, value];
      return [name, name === 'annotations' && isRecord(value) ? maskEach(value, false) : '(masked)'];
    }),
  );
}

function maskEach(values: Readonly<Record<string, unknown>>, base64: boolean): Record<string, string> {
  return Object.fromEntries(
    Object.entries(values).map(([name, value]) => {
      if (typeof value !== 'string') return [name, '(masked)'];
      return [name, `(masked, ${base64 ? Buffer.from(value, 'base64').length : Buffer.byteLength(value)} bytes)`];
    }),
  );
}

function isNested(value: unknown): boolean {
  return typeof value === 'object' && value !== null;
}
