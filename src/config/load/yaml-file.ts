/** Reads a configuration file and reports unknown keys and structural errors. schema.ts validates the values. */
import { createRequire } from 'node:module';
import type { Alias, Document, LineCounter, Node, Scalar, YAMLMap } from 'yaml';
import { closest, didYouMean, oneOf } from '../../util/suggestions.ts';
import { expectedInYaml } from '../../util/yaml-errors.ts';
import { boundedTokensOf, YamlLimitError } from '../../util/yaml-limits.ts';
import { NAME, NAME_EXPECTED } from '../formats/store-address.ts';
import { LISTS, type Option, type Origin } from '../options/option.ts';
import { STORE_TYPES } from '../options/store.ts';
import { OPTIONS, type Scope } from '../options/table.ts';
import { CLUSTER_DEFAULTS, INHERITABLE_OPTIONS, meansOff, withClusterDefaults } from './cluster-defaults.ts';
import type { ConfigProblem } from './problems.ts';
import type { Given, GivenValue } from './schema.ts';

const require = createRequire(import.meta.url);

/** Loads the YAML library only when needed: its 70 modules take longer to load than all others of a command without a file. */
export function yaml(): typeof import('yaml') {
  return require('yaml') as typeof import('yaml');
}

export interface FileSection {
  /** Undefined for a store of unknown type, which has already been reported. */
  readonly scope: Scope | undefined;
  readonly given: ReadonlyMap<string, GivenValue>;
  readonly origin: Origin;
}

export interface FileContent {
  /** False if the file is not valid YAML, or belongs to another program. The other fields are then meaningless. */
  readonly readable: boolean;
  readonly daemon: FileSection;
  readonly clusterDefaults: Given;
  /** Each includes what it inherits from `clusterDefaults`. */
  readonly clusters: ReadonlyMap<string, FileSection>;
  readonly stores: ReadonlyMap<string, FileSection>;
}

export function readYaml(source: string, path: string, problems: ConfigProblem[]): FileContent {
  // YAML allows CR alone as a line break, but the parser does not.
  const text = source.replaceAll(/\r\n?/g, '\n');
  const origin: Origin = { kind: 'file', path, line: 0 };
  const excess = excessOf(text);
  if (excess !== undefined) {
    problems.push({ path: '', origin, cause: `the file ${excess}`, expected: 'a configuration file of etcd-warden' });
    return unreadableContent(origin);
  }

  const { LineCounter, parseDocument } = yaml();
  const lines = new LineCounter();
  // `indexYaml` finds duplicate keys.
  const document = parseDocument(text, { lineCounter: lines, prettyErrors: false, uniqueKeys: false, strict: true, version: '1.2' });
  const keys = yaml().isMap(document.contents) ? document.contents.items.map(({ key }) => keyText(key)) : [];
  const foreign = foreignFileOf(keys, text);
  if (foreign === undefined) return new FileReader(path, lines, document, problems).read(text);

  problems.push({ path: '', origin, cause: `this is ${foreign}`, expected: 'a configuration file of etcd-warden', isForeignFile: true });
  return unreadableContent(origin);
}

/** Says which limit the text exceeds, before a whole document is built from it. */
function excessOf(text: string): string | undefined {
  try {
    // `indexYaml` resolves any number of aliases in one pass.
    Array.from(boundedTokensOf(text, yaml(), Infinity));
    return undefined;
  } catch (error) {
    if (error instanceof YamlLimitError) return error.message;
    throw error;
  }
}

function unreadableContent(origin: Origin): FileContent {
  const daemon: FileSection = { scope: 'daemon', given: new Map(), origin };
  return { readable: false, daemon, clusterDefaults: new Map(), clusters: new Map(), stores: new Map() };
}

/** Keys that contain sections instead of an option. */
type Nested = Readonly<Record<string, (node: Node | null, origin: Origin) => void>>;

class FileReader {
  readonly #path: string;
  readonly #lines: LineCounter;
  readonly #document: Document;
  readonly #index: YamlIndex;
  readonly #problems: ConfigProblem[];

  constructor(path: string, lines: LineCounter, document: Document, problems: ConfigProblem[]) {
    this.#path = path;
    this.#lines = lines;
    this.#document = document;
    this.#index = indexYaml(document, yaml());
    this.#problems = problems;
  }

  read(text: string): FileContent {
    const { errors, warnings, contents } = this.#document;
    for (const { code, pos } of [...errors, ...warnings])
      this.#problems.push({ path: '', origin: this.#at(pos[0]), expected: expectedInYaml(code) });
    for (const key of this.#index.duplicateKeys) {
      const at = startOf(key) ?? 0;
      const path = /^[\w-]{1,40}/.exec(text.slice(at))?.[0] ?? '';
      this.#problems.push({ path, origin: this.#at(at), expected: expectedInYaml('DUPLICATE_KEY') });
    }
    const given = new Map<string, GivenValue>();
    const clusterDefaults = new Map<string, GivenValue>();
    const clusters = new Map<string, FileSection>();
    const stores = new Map<string, FileSection>();
    const origin: Origin = { kind: 'file', path: this.#path, line: 0 };
    // After a syntax error the rest of the file may be misread.
    const readable = errors.length + warnings.length === 0;
    const root = readable ? this.#asMap(contents, '', 'a map of options', origin) : undefined;
    if (root !== undefined)
      this.#readGroup(root, '', '', OPTIONS.daemon, given, {
        [CLUSTER_DEFAULTS]: (node, at) => this.#readClusterDefaults(node, at, clusterDefaults),
        clusters: (node, at) => this.#readSections(node, at, 'clusters', clusters, () => 'cluster'),
        stores: (node, at) => this.#readSections(node, at, 'stores', stores, (map) => this.#storeScope(map)),
      });
    for (const [name, own] of clusters) clusters.set(name, { ...own, given: withClusterDefaults(own.given, clusterDefaults) });
    return { readable, daemon: { scope: 'daemon', given, origin }, clusterDefaults, clusters, stores };
  }

  #readClusterDefaults(node: Node | null, origin: Origin, given: Map<string, GivenValue>): void {
    const map = this.#asMap(node, CLUSTER_DEFAULTS, 'a map of options', origin);
    if (map === undefined) return;
    this.#readGroup(map, `${CLUSTER_DEFAULTS}.`, '', INHERITABLE_OPTIONS, given, {
      endpoints: (_, at) =>
        this.#problems.push({
          path: `${CLUSTER_DEFAULTS}.endpoints`,
          origin: at,
          cause: 'each cluster needs its own endpoints',
          expected: 'this key in clusters.NAME',
        }),
    });
  }

  /** Reads the options below `group` into `given` and reports unknown keys. */
  #readGroup(
    map: YAMLMap,
    prefix: string,
    group: string,
    options: readonly Option[],
    given: Map<string, GivenValue>,
    nested: Nested = {},
  ): void {
    const known = new Set(
      options.filter((option) => option.path.startsWith(group)).map((option) => option.path.slice(group.length).split('.')[0]!),
    );
    for (const pair of map.items) {
      const key = keyText(pair.key);
      const path = prefix + group + key;
      const [keyAt, valueAt] = [startOf(pair.key), startOf(pair.value)];
      const origin = this.#at(keyAt ?? valueAt ?? 0);
      const node = this.#resolveAlias(pair.value as Node | null);
      const option = options.find((candidate) => candidate.path === group + key);
      if (Object.hasOwn(nested, key)) nested[key]!(node, origin);
      else if (option !== undefined) {
        const value = this.#readValue(node, option, path, this.#at(valueAt ?? keyAt ?? 0));
        if (value !== undefined) given.set(option.path, meansOff(option, value) ? { ...value, value: '', isOff: true } : value);
      } else if (known.has(key)) {
        const child = this.#asMap(node, path, 'a map of options', origin);
        if (child !== undefined) this.#readGroup(child, prefix, `${group}${key}.`, options, given);
      } else {
        const names = [...known, ...Object.keys(nested)];
        // The key may be right but in the wrong group.
        const suggestion = closest(key, names) ?? options.find((candidate) => candidate.path.split('.').at(-1) === key)?.path;
        // The value is not shown: for a misspelled `passwrod`, it is a password.
        const expected = suggestion === undefined ? `one of ${names.toSorted().join(', ')}` : 'a known key';
        this.#problems.push({ path, origin, expected, suggestion: didYouMean(suggestion) });
      }
    }
  }

  #readSections(
    node: Node | null,
    origin: Origin,
    prefix: 'clusters' | 'stores',
    sections: Map<string, FileSection>,
    scopeOf: (map: YAMLMap) => Scope | undefined,
  ): void {
    if (yaml().isSeq(node)) {
      this.#problems.push({ path: prefix, origin, expected: `a map by name, such as "${prefix}: {main: {…}}"`, value: 'a list' });
      return;
    }
    for (const pair of this.#asMap(node, prefix, `a map of ${prefix} by name`, origin)?.items ?? []) {
      const name = keyText(pair.key);
      const location = this.#at(startOf(pair.key) ?? 0);
      const path = `${prefix}.${name}`;
      if (!NAME.test(name)) {
        this.#problems.push({ path, origin: location, expected: NAME_EXPECTED });
        continue;
      }
      const section = this.#resolveAlias(pair.value as Node | null);
      // Helm and other tools that merge files remove a key by setting it to null.
      const isRemoved = prefix === 'stores' && isEmpty(section);
      if (isRemoved) continue;
      const map = this.#asMap(section, path, 'a map of options', location);
      const scope = map === undefined ? undefined : scopeOf(map);
      const given = new Map<string, GivenValue>();
      // An invalid section keeps its name, so that references to it cause no further errors.
      sections.set(name, { scope, given, origin: location });
      if (map === undefined) continue;
      if (scope === undefined) this.#reportType(map, path, location);
      else this.#readGroup(map, `${path}.`, '', OPTIONS[scope], given);
    }
  }

  #storeScope(map: YAMLMap): Scope | undefined {
    const type = this.#resolveAlias(map.get('type', true) as Node | null);
    return yaml().isScalar(type) ? STORE_TYPES.find((name) => name === String(type.value).toLowerCase()) : undefined;
  }

  #reportType(store: YAMLMap, path: string, location: Origin): void {
    const type = store.items.find((item) => keyText(item.key) === 'type');
    const name = yaml().isScalar(type?.value) && typeof type.value.value === 'string' ? type.value.value : undefined;
    this.#problems.push({
      path: `${path}.type`,
      origin: type === undefined ? location : this.#at(startOf(type.value) ?? 0),
      value: name === undefined ? undefined : JSON.stringify(name),
      expected: oneOf(STORE_TYPES),
      suggestion: name === undefined ? undefined : didYouMean(/^(?:gcs|gcp|google)/i.test(name) ? 'gs' : closest(name, STORE_TYPES)),
    });
  }

  #readValue(node: Node | null, { format }: Option, path: string, origin: Origin): GivenValue | undefined {
    const isList = yaml().isSeq(node);
    const takesList = LISTS.has(format);
    const nodes = isList && takesList ? node.items.map((item) => this.#resolveAlias(item as Node | null)) : [];
    // Templates leave empty items behind.
    const items = nodes.filter((item) => item !== null && !(yaml().isScalar(item) && item.value === null)).map(scalarValue);
    const value = isList ? (takesList && items.every((item) => typeof item === 'string') ? items : undefined) : scalarValue(node);
    if (value !== undefined) return { value, origin };
    const kind = yaml().isMap(node) ? 'a map' : isList ? (takesList ? 'a list of other values' : 'a list') : 'nothing';
    const suggestion = kind === 'nothing' ? 'remove the key to use its default' : undefined;
    this.#problems.push({ path, origin, value: kind, expected: takesList ? 'a list of strings' : 'a single value', suggestion });
    return undefined;
  }

  /** Accepts an empty value, as in `tls:` with all lines below commented out. */
  #asMap(node: Node | null, path: string, expected: string, origin: Origin): YAMLMap | undefined {
    if (yaml().isMap(node)) return node;
    // The value is not shown, because it may be a secret in the wrong place.
    if (!isEmpty(node)) this.#problems.push({ path, origin, expected, value: yaml().isSeq(node) ? 'a list' : 'a single value' });
    return undefined;
  }

  #resolveAlias(node: Node | null): Node | null {
    return yaml().isAlias(node) ? (this.#index.aliasTargets.get(node) ?? null) : node;
  }

  #at(offset: number): Origin {
    const { line, col } = this.#lines.linePos(offset);
    return { kind: 'file', path: this.#path, line, column: col };
  }
}

function isEmpty(node: Node | null | undefined): boolean {
  return node === null || node === undefined || (yaml().isScalar(node) && node.value === null);
}

/** Keeps numbers as strings: the password `007` must not become `7`. */
function scalarValue(node: Node | null): string | boolean | undefined {
  if (!yaml().isScalar(node)) return undefined;
  if (typeof node.value === 'number' || typeof node.value === 'bigint') return node.source ?? String(node.value);
  return typeof node.value === 'string' || typeof node.value === 'boolean' ? node.value : undefined;
}

function keyText(key: unknown): string {
  if (!yaml().isScalar(key)) return '(a key that is not a string)';
  return typeof key.value === 'string' ? key.value : (key.source ?? String(key.value));
}

function startOf(node: unknown): number | undefined {
  return (node as { range?: readonly [number, number, number] | null } | null | undefined)?.range?.[0];
}

// Finds duplicate keys and the targets of aliases in one pass. The library would search the map for each key, and the
// document for each alias.

interface YamlIndex {
  readonly duplicateKeys: readonly Scalar[];
  readonly aliasTargets: ReadonlyMap<Alias, Node | undefined>;
}

function indexYaml(document: Document, { isAlias, isMap, isScalar, visit }: typeof import('yaml')): YamlIndex {
  const duplicateKeys: Scalar[] = [];
  const aliasTargets = new Map<Alias, Node | undefined>();
  const anchors = new Map<string, Node>();
  visit(document, {
    Node(_, node) {
      if (isAlias(node)) aliasTargets.set(node, anchors.get(node.source));
      else if (node.anchor !== undefined) anchors.set(node.anchor, node);
      if (!isMap(node)) return;
      const seen = new Set<unknown>();
      for (const key of node.items.map((pair) => pair.key).filter(isScalar)) {
        if (seen.has(key.value)) duplicateKeys.push(key);
        seen.add(key.value);
      }
    },
  });
  return { duplicateKeys, aliasTargets };
}

// Recognizes the files of other programs, which would otherwise get an error for each key.

const ETCD_KEYS =
  /^(?:(?:listen|advertise|initial-advertise)-(?:client|peer|metrics)-urls|initial-cluster.*|(?:data|wal)-dir|(?:client|peer)-transport-security|quota-backend-bytes|auto-compaction-.*)$/;
const RANCHER_KEYS = /^(?:etcd-(?:snapshot|s3|arg|expose).*|tls-san|cluster-init|write-kubeconfig-mode)$/;
const OWN_KEYS = /^(?:clusters|clusterDefaults|stores|watch)$/;

/**
 * @param keys the keys at the top level
 * @returns what the file is, to follow "this is"
 */
function foreignFileOf(keys: readonly string[], text: string): string | undefined {
  const has = (pattern: RegExp): boolean => keys.some((key) => pattern.test(key));
  // A kubeconfig has `clusters` too.
  if (keys.includes('contexts') && keys.includes('users')) return 'a kubeconfig file';
  if (has(OWN_KEYS)) return undefined;
  if (keys.includes('apiVersion') && keys.includes('kind')) return 'a Kubernetes manifest';
  if (has(RANCHER_KEYS)) return 'the configuration file of k3s or RKE2';
  if (has(ETCD_KEYS)) return "etcd's own configuration file";
  return /^(?:export )?ETCD_(?!WARDEN_)\w+=/m.test(text) ? "etcd's own environment file" : undefined;
}
