/**
 * Writes the generated files of the Helm chart, and the manifests in deploy/kubernetes. Requires `npm run setup --
 * test`. The options under `config` come from the option table. Everything else comes from values.yaml and its
 * comments.
 */
import { execFileSync } from 'node:child_process';
import { readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { isCollection, isMap, isScalar, parseDocument, type Pair, type Scalar } from 'yaml';
import { describeDefault, LISTS, type Option } from '../../src/config/options/option.ts';
import { STORE_RETENTION_OPTIONS } from '../../src/config/options/store-retention.ts';
import { OPTIONS } from '../../src/config/options/table.ts';
import { DAEMON_ONLY_OPTIONS } from '../../src/daemon/once/unused-options.ts';
import { optionsOf, RECOMMENDED } from '../../src/retention/recommended.ts';
import { program } from '../programs.ts';

const ROOT = join(import.meta.dirname, '../..');
const CHART = join(ROOT, 'deploy/helm/etcd-warden');
const EXAMPLES = join(CHART, 'examples');
/** These values are passed through to Kubernetes, which validates them. */
const PASS_THROUGH_VALUES = /^(?:affinity|nodeSelector|.*(?:resources|labels|podLabels|annotations|podAnnotations|seLinuxOptions))$/;

type Schema = Readonly<Record<string, unknown>>;

interface Value {
  readonly path: string;
  readonly default: unknown;
  readonly doc: string;
}

type Files = Readonly<Record<string, string>>;

/** Returns all generated files, keyed by their path from the project root. */
export function chartFiles(): Files {
  return {
    ...filesInChart(),
    ...Object.fromEntries(readdirSync(EXAMPLES).map((file) => [`deploy/kubernetes/${file}`, renderManifests(file)])),
  };
}

function filesInChart(): Files {
  const text = readFileSync(join(CHART, 'values.yaml'), 'utf8');
  const values = valuesOf(text);
  return {
    'deploy/helm/etcd-warden/files/defaults.json': `${JSON.stringify(parseDocument(text), null, 2)}\n`,
    'deploy/helm/etcd-warden/files/retention.json': `${JSON.stringify(optionsOf(RECOMMENDED), null, 2)}\n`,
    'deploy/helm/etcd-warden/files/daemon-only.json': `${JSON.stringify(DAEMON_ONLY_OPTIONS, null, 2)}\n`,
    'deploy/helm/etcd-warden/files/etcd-warden.rules.yaml': readFileSync(join(ROOT, 'deploy/prometheus/etcd-warden.rules.yaml'), 'utf8'),
    'deploy/helm/etcd-warden/values.schema.json': `${JSON.stringify(chartSchema(values), null, 2)}\n`,
    'deploy/helm/etcd-warden/README.md': valuesMarkdown(values),
  };
}

/** Renders the manifests that `helm install` would apply, including the template comments. */
function renderManifests(example: string): string {
  const args = ['template', 'etcd-warden', CHART, '--namespace=etcd-warden', `--values=${join(EXAMPLES, example)}`];
  const rendered = execFileSync(program('helm'), args, { encoding: 'utf8' });
  const [head] = /^(?:#.*\n)+/.exec(readFileSync(join(EXAMPLES, example), 'utf8'))!;
  const plain = rendered
    .replaceAll(/^# Source: .*\n/gm, '')
    .replaceAll(/ +$/gm, '')
    .replaceAll(/\n+/g, '\n');
  return `${head}#\n# Rendered from the chart in deploy/helm, for installations without Helm.\n${plain}`;
}

/** Returns the leaves of values.yaml. Each comment describes the value that follows it. */
export function valuesOf(text: string): Value[] {
  const visit = (node: unknown, path: string, doc: string): Value[] => {
    if (isMap(node) && node.items.length > 0 && !PASS_THROUGH_VALUES.test(path) && path !== 'config' && path !== 'clusterDefaults')
      return (node.items as Pair<Scalar<string>>[]).flatMap(({ key, value }, index) => {
        // This parser attaches the first comment in a map to the map itself.
        const comment = key.commentBefore ?? (index === 0 ? node.commentBefore : undefined);
        return visit(value, path === '' ? key.value : `${path}.${key.value}`, descriptionOf(comment));
      });
    const value = isCollection(node) ? node.toJSON() : isScalar(node) ? node.value : undefined;
    return [{ path, default: value, doc }];
  };
  return visit(parseDocument(text).contents, '', '');
}

function descriptionOf(comment: string | null | undefined): string {
  const last = (comment ?? '').split('\n\n').at(-1) ?? '';
  return last.trim().replaceAll(/\s*\n\s*/g, ' ');
}

function chartSchema(values: readonly Value[]): Schema {
  const config = objectOf(OPTIONS.daemon.map(entryOf), {
    clusters: { type: 'object', additionalProperties: { anyOf: [clusterSchema(), { type: 'null' }] } },
    stores: { type: 'object', additionalProperties: { anyOf: [storeSchema(), { type: 'null' }] } },
  });
  const valueEntries = values.map((value): Entry => {
    if (value.path === 'config') return [value.path, config];
    if (value.path === 'clusterDefaults') return [value.path, clusterSchema()];
    return [value.path, { description: value.doc, ...typeOf(value) }];
  });
  // Parent charts may pass `global` and `enabled`.
  return {
    $schema: 'http://json-schema.org/draft-07/schema#',
    ...objectOf(valueEntries, { global: { type: 'object' }, enabled: { type: 'boolean' } }),
  };
}

function typeOf({ path, default: value }: Value): Schema {
  if (Array.isArray(value)) return { type: 'array' };
  if (typeof value === 'object' || PASS_THROUGH_VALUES.test(path)) return { type: 'object' };
  return typeof value === 'number' ? { type: 'integer', minimum: 0 } : { type: typeof value };
}

const clusterSchema = (): Schema => objectOf(OPTIONS.cluster.map(entryOf));

/** Allows the options of all store types. etcd-warden itself validates the combination. */
function storeSchema(): Schema {
  const { daemon: _, cluster: __, ...stores } = OPTIONS;
  const options = Object.values(stores).flat();
  return objectOf(options.map(entryOf), {
    type: { enum: [...new Set(options.flatMap(({ path, choices }) => (path === 'type' ? choices! : [])))] },
  });
}

type Entry = readonly [path: string, schema: Schema | undefined];

/** Secrets must not be stored in a ConfigMap, so only their file options are allowed. */
function entryOf(option: Option): Entry {
  if (option.format === 'secret') return [option.path, undefined];
  const isList = Array.isArray(option.default) || LISTS.has(option.format);
  const type = isList ? ['array', 'string'] : option.format === 'boolean' ? 'boolean' : ['string', 'number', 'boolean'];
  return [option.path, { description: option.doc, ...(option.choices === undefined ? { type } : { enum: option.choices }) }];
}

/** Builds a nested schema, with `backup.schedule` under `backup`. Unknown keys are rejected. */
function objectOf(entries: readonly Entry[], more: Readonly<Record<string, Schema>> = {}): Schema {
  const groups = Map.groupBy(
    entries.filter(([, schema]) => schema !== undefined),
    ([path]) => path.split('.', 1)[0]!,
  );
  const properties = [...groups].map(([name, inside]) => {
    const leaf = inside.find(([path]) => path === name);
    return [name, leaf?.[1] ?? objectOf(inside.map(([path, schema]) => [path.slice(name.length + 1), schema]))];
  });
  return { type: 'object', additionalProperties: false, properties: { ...Object.fromEntries(properties), ...more } };
}

function valuesMarkdown(values: readonly Value[]): string {
  const rows = values.map(({ path, default: value, doc }) => `| \`${path}\` | ${code(value)} | ${doc} |`);
  const { daemon, cluster, ...stores } = OPTIONS;
  const clusterInChart = cluster.map((option) => withChartDefault(option, values));
  return `# Chart values

<!-- Generated by \`npm run generate\` from values.yaml and the option table: do not edit. -->

[docs/kubernetes.md](../../../docs/kubernetes.md) explains the installation.

| value | default | meaning |
|---|---|---|
${rows.join('\n')}

\`config\` is the etcd-warden [configuration file](../../../docs/configuration.md). Do not put secrets there: use \`existingSecret\`. With a default of *unset (VALUE)*, VALUE applies, but writing it means more.

${section('config', daemon)}
${section('config.clusters.NAME', clusterInChart)}
${Object.entries(stores)
  .map(([type, options]) =>
    section(
      `config.stores.NAME`,
      options.filter((option) => !STORE_RETENTION_OPTIONS.includes(option)),
      ` with \`type: ${type}\``,
    ),
  )
  .join('\n')}
${section('config.stores.NAME', STORE_RETENTION_OPTIONS, ' of any type')}`;
}

/** The templates treat some cluster options differently if they are set. */
function withChartDefault(option: Option, values: readonly Value[]): Option {
  const { path } = option;
  // In `cronjob` mode, either option turns maintenance on.
  if (path === 'maintenance.enabled') return { ...option, computed: 'unset (`true`, except in `cronjob` mode)' };
  if (path === 'maintenance.schedule') return { ...option, meansMoreIfSet: true };
  const clusterDefaults = values.find((value) => value.path === 'clusterDefaults')!.default as Record<string, object | undefined>;
  const [group = '', key = ''] = path.split('.');
  // Any keep rule replaces the recommended retention.
  const isPreset = path.startsWith('retention.keep') || Object.hasOwn(clusterDefaults[group] ?? {}, key);
  return isPreset ? { ...option, computed: 'unset (see `clusterDefaults`)' } : option;
}

function section(prefix: string, options: readonly Option[], suffix = ''): string {
  const rows = options
    .filter(({ format }) => format !== 'secret')
    .map((option) => {
      const choices = option.choices === undefined ? '' : ` One of ${option.choices.map((choice) => `\`${choice}\``).join(', ')}.`;
      return `| \`${option.path}\` | ${describeDefault(option)} | ${option.doc}${choices} |`;
    });
  return [`## \`${prefix}\`${suffix}`, '', '| option | default | meaning |', '|---|---|---|', ...rows, ''].join('\n');
}

function code(value: unknown): string {
  if (value === undefined || value === '' || (typeof value === 'object' && Object.keys(value ?? {}).length === 0)) return '';
  return `\`${typeof value === 'string' ? value : JSON.stringify(value)}\``;
}

function write(files: Files): void {
  for (const [path, text] of Object.entries(files)) writeFileSync(join(ROOT, path), text);
}

export function writeChartFiles(): void {
  // Write the schema first, because Helm rejects values that it does not list.
  write(filesInChart());
  write(chartFiles());
}
