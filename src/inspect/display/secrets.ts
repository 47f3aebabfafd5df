/**
 * Masks Kubernetes Secrets, detected by key or kind, and the RKE2 and k3s keys under `/bootstrap/`. When in doubt, a
 * value is masked, because a single flag reveals it.
 */
import { isRecord } from '../../util/values.ts';
import { parseKubernetes } from './kubernetes.ts';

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

/** Fields of a Secret that are not secret. */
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
export function holdsSecret(value: Buffer, json: unknown): boolean {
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
export function maskJson(value: unknown, depth = 0): unknown {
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
