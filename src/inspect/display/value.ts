/** Formats values for a terminal and masks secrets. */
import { isDeepStrictEqual } from 'node:util';
import { count } from '../../util/plural.ts';
import { formatBytes } from '../../util/units.ts';
import type { JsonObject, StoredObject } from '../../kubernetes/types.ts';
import { indentJson, parseJson } from './json.ts';
import {
  isKubernetesProtobuf,
  kubernetesInJson,
  type KubernetesObject,
  parseKubernetes,
  encryptionOf,
  secretEntries,
} from './kubernetes.ts';
import { holdsSecret, holdsSecretContent, isSecretKey, maskJson } from './secrets.ts';
import { isText, safeLine, safeLines } from './text.ts';

/** `sealed`: encrypted by the Kubernetes API server. */
export type ContentKind = 'empty' | 'text' | 'json' | 'kubernetes' | 'sealed' | 'binary';

export interface ShownValue {
  readonly content: ContentKind;
  /** The Kubernetes object in a protobuf or JSON value. Its strings are not escaped: use {@link safeLine}. */
  readonly kubernetes: KubernetesObject | undefined;
  /** The encryption provider, version and key name, such as `aescbc:v1:key1`. */
  readonly sealedBy: string | undefined;
  /** Whether any part of the value is masked. */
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

/** Whether a part of the value is masked by default. */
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
