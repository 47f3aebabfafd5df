/** Renders stored Kubernetes objects as manifests. Only one batch of objects is in memory at a time. */
import { refused, WardenError } from '../../errors.ts';
import { decodeStored } from '../../kubernetes/decode.ts';
import { partOf, textOf } from '../../kubernetes/json.ts';
import { type ObjectManifest, manifestOf, toYaml } from '../../kubernetes/manifest.ts';
import { isFinishedOperation, isRestoreRequest } from '../../kubernetes/apply-warnings.ts';
import type { StoredObject } from '../../kubernetes/types.ts';
import { yamlComment } from '../../kubernetes/yaml.ts';
import { getOrCreate } from '../../util/values.ts';
import { plural } from '../../util/words.ts';
import type { DiffSide } from '../diff.ts';
import { readValues } from '../values.ts';
import { isKubernetesProtobuf } from '../display/kubernetes.ts';
import { isSecretKey, holdsSecretContent } from '../display/value.ts';
import { displayKey } from '../display/text.ts';
import { type Instructions, isSkippedOnApply, rankOf } from './apply.ts';
import { deletionTimeOf } from './reader.ts';
import type { ResourceRange } from './find.ts';

export interface ManifestOptions {
  readonly asStored: boolean;
  readonly showSecrets: boolean;
  /** Collects what the operator must know even if the YAML goes into a pipe. */
  readonly instructions: Instructions;
}

/**
 * Returns the Kubernetes manifest of one object. The caller decrypts it.
 * @throws WardenError `refused` for a secret, `nothing-found` for a value that is not a readable object
 */
export function singleManifest(key: Buffer, value: Buffer, options: ManifestOptions): string {
  const result = manifestAt(key, value, options);
  if (result.kind === 'manifest') return render(result, options);
  const name = displayKey(key);
  switch (result.kind) {
    case 'secret':
      throw refused(`${name} is a secret, and a manifest with a masked value would destroy it`, 'add --show-secrets to print it');
    case 'sealed':
    case 'foreign':
      throw new WardenError('nothing-found', `the value of ${name} is not a Kubernetes object`, { hint: 'omit --yaml to print the value' });
  }
}

type ManifestResult =
  | { readonly kind: 'manifest'; readonly manifest: ObjectManifest; readonly object: StoredObject }
  | { readonly kind: 'sealed'; readonly sealed: string }
  | { readonly kind: 'secret' | 'foreign' };

function render({ manifest, object }: Extract<ManifestResult, { kind: 'manifest' }>, { instructions }: ManifestOptions): string {
  for (const instruction of manifest.instructions) instructions.add(instruction, nameOf(object));
  return toYaml([manifest]);
}

function nameOf({ kind, data }: StoredObject): string {
  const parts = ['namespace', 'name'].map((field) => textOf(partOf(data, 'metadata', field)));
  return `${kind} ${parts.filter((part) => part !== '').join('/')}`;
}

function manifestAt(key: Buffer, value: Buffer, { asStored, showSecrets }: ManifestOptions): ManifestResult {
  const stored = decodeStored(value);
  if (stored === undefined) return { kind: 'foreign' };
  if (stored.sealed !== undefined) return { kind: 'sealed', sealed: stored.sealed };
  const manifest = manifestOf(stored, { asStored });
  if (!showSecrets && (isSecretKey(key) || holdsSecretContent(manifest.data))) return { kind: 'secret' };
  return { kind: 'manifest', manifest, object: stored };
}

interface StreamOptions extends ManifestOptions {
  readonly onlyNeeded: boolean;
  /** Receives each value that is omitted because it is encrypted. */
  readonly onEncrypted: (key: Buffer, value: Buffer) => void;
  /** Is called for each object that was requested, but cannot be decrypted or decoded. */
  readonly onLacking: () => void;
  /** Receives the name of each namespace whose deletion has begun. */
  readonly onTerminating: (namespace: string) => void;
}

/** Yields the YAML of all objects in these key ranges, in an order in which `kubectl apply` succeeds. */
export async function* streamManifests(
  ranges: readonly ResourceRange[],
  side: DiffSide,
  options: StreamOptions,
  signal: AbortSignal,
): AsyncGenerator<string, void, undefined> {
  const omitted = new OmittedObjects();
  let separator = '';
  for (const { range } of ranges.toSorted((a, b) => rankOf(a.kind) - rankOf(b.kind))) {
    for await (const [{ key }, value] of readValues(side.keys(range, signal), signal)) {
      const result = manifestAt(key, value, options);
      if (result.kind !== 'manifest') {
        omitted.add(result.kind === 'sealed' ? `encrypted by Kubernetes with ${result.sealed}` : REASONS[result.kind], displayKey(key));
        if (isLacking(result, key, value, options)) options.onLacking();
        if (result.kind === 'sealed') options.onEncrypted(key, value);
        else options.instructions.add({ sentence: OMISSION_REMEDIES[result.kind] }, displayKey(key));
        continue;
      }
      if (result.object.kind === 'Namespace' && deletionTimeOf(result.object) !== undefined) options.onTerminating(result.object.name);
      if (!options.asStored && isRestoreRequest(result.object)) {
        omitted.add(REASONS.restore, nameOf(result.object));
        options.instructions.add(RESTORE_REQUEST, nameOf(result.object));
        continue;
      }
      if (options.onlyNeeded && !options.asStored && isSkippedOnApply(result.object)) {
        omitted.count(result.object.kind);
        if (isFinishedOperation(result.object)) options.instructions.add(FINISHED_OPERATION, nameOf(result.object));
        continue;
      }
      yield `${separator}${render(result, options)}`;
      separator = '---\n';
    }
  }
  yield omitted.text();
}

/** Without --show-secrets, no Secret was requested. A value that does not look like an object is another client's. */
function isLacking({ kind }: ManifestResult, key: Buffer, value: Buffer, { showSecrets }: ManifestOptions): boolean {
  if (kind === 'sealed') return showSecrets || !isSecretKey(key);
  return kind === 'foreign' && isKubernetesProtobuf(value);
}

const REASONS = {
  secret: 'secret (add --show-secrets)',
  foreign: 'not readable as a Kubernetes object',
  restore: 'restore request (ask for it by name)',
} as const;

const OMISSION_REMEDIES = {
  secret: 'secrets are missing from the output; add --show-secrets to include them',
  foreign: 'values that are not readable as Kubernetes objects are missing from the output',
} as const;

const RESTORE_REQUEST = {
  sentence: 'restore requests are omitted, because their operator would run them and overwrite data; to print one, ask for it by name',
};

const FINISHED_OPERATION = {
  sentence: 'finished requests are omitted, because their operator would run them again; to print one, ask for it by name',
};

/** More names would make the comment longer than the manifests. */
const MAX_NAMES = 100;

/** Collects the omitted objects, for a comment at the end of the output. */
class OmittedObjects {
  readonly #named = new Map<string, { count: number; readonly names: string[] }>();
  readonly #kinds = new Map<string, number>();

  add(reason: string, name: string): void {
    const entry = getOrCreate(this.#named, reason, () => ({ count: 0, names: [] }));
    entry.count += 1;
    if (entry.names.length < MAX_NAMES) entry.names.push(name);
  }

  count(kind: string): void {
    this.#kinds.set(kind, (this.#kinds.get(kind) ?? 0) + 1);
  }

  text(): string {
    const lines = [...this.#named].flatMap(([reason, { count, names }]) => [
      `omitted, ${reason}: ${count} ${plural(count, 'object')}`,
      ...names.map((name) => `  ${name}`),
      ...(count > names.length ? [`  and ${count - names.length} more`] : []),
    ]);
    if (this.#kinds.size > 0) {
      const kinds = [...this.#kinds].map(([kind, count]) => `${count} ${kind}`).join(', ');
      lines.push(`omitted because Kubernetes recreates them or they had finished: ${kinds}; --as-stored includes them`);
    }
    return lines.map((line) => `${yamlComment(line)}\n`).join('');
  }
}
