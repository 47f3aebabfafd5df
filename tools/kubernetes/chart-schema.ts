/** Builds the chart's values.schema.json from values.yaml and the option table. */
import { FORMATS } from '../../src/config/formats/value-formats.ts';
import { canBeOff } from '../../src/config/load/cluster-defaults.ts';
import { type FormatName, LISTS, type Option } from '../../src/config/options/option.ts';
import { OPTIONS } from '../../src/config/options/table.ts';
import { AMOUNT_SYNTAX } from './chart-amounts.ts';

/** These values are passed through to Kubernetes, which validates them. */
export const PASS_THROUGH_VALUES =
  /^(?:affinity|nodeSelector|.*(?:resources|labels|commonLabels|podLabels|podSecurityContext|annotations|podAnnotations|seLinuxOptions))$/;

type Schema = Readonly<Record<string, unknown>>;

export interface Value {
  readonly path: string;
  readonly default: unknown;
  readonly doc: string;
}

/** Secrets must not be stored in a ConfigMap, or in Helm's record of the release. */
const SECRET_REFERENCE: Schema = { type: 'string', pattern: '^(credential|env|file):.' };

/** One invalid name would make Prometheus reject all rules. Helm turns a large number into text such as 1e+06, so values are strings. */
const ALERT_LABELS: Schema = {
  type: 'object',
  propertyNames: { pattern: '^([a-zA-Z]|_[a-zA-Z0-9])[a-zA-Z0-9_]*$' },
  additionalProperties: { type: ['string', 'null'] },
};

const DEFINITIONS: Readonly<Record<string, Schema>> = {
  secret: explained(SECRET_REFERENCE, 'a reference such as credential:KEY, for a key of existingSecret, and never the secret itself'),
  ...Object.fromEntries(
    Object.entries(AMOUNT_SYNTAX).map(([format, { pattern, integers }]) => {
      const valid = {
        anyOf: [
          { type: 'string', minLength: 1, pattern },
          { type: 'integer', ...integers },
        ],
      };
      return [format, explained(valid, FORMATS[format as FormatName].expected)];
    }),
  ),
};

/** For a failed pattern, Helm prints the pattern and the value, which may be a secret. For this schema it prints `value must be EXPECTED`. */
function explained(valid: Schema, expected: string): Schema {
  return { if: valid, else: { const: expected } };
}

export function chartSchema(values: readonly Value[]): Schema {
  const config = objectOf(OPTIONS.daemon.map(entryOf), {
    clusterDefaults: { const: 'at the top level of the values, beside `config`' },
    clusters: { type: 'object', additionalProperties: { anyOf: [clusterSchema(), { type: 'null' }] } },
    stores: { type: 'object', additionalProperties: { anyOf: [storeSchema(), { type: 'null' }] } },
  });
  const valueEntries = values.map((value): Entry => {
    if (value.path === 'config') return [value.path, config];
    if (value.path === 'monitoring.prometheusRule.alertLabels') return [value.path, { description: value.doc, ...ALERT_LABELS }];
    if (value.path === 'clusterDefaults') return [value.path, clusterSchema()];
    return [value.path, { description: value.doc, ...typeOf(value) }];
  });
  // Parent charts may pass `global` and `enabled`.
  return {
    $schema: 'http://json-schema.org/draft-07/schema#',
    definitions: DEFINITIONS,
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

type Entry = readonly [path: string, schema: Schema];

function entryOf(option: Option): Entry {
  // Helm reads an unquoted `off` as false.
  const orOff = (schema: Schema): Schema => ({
    description: option.doc,
    ...(canBeOff(option) ? { if: { enum: ['off', false] }, else: schema } : schema),
  });
  if (Object.hasOwn(DEFINITIONS, option.format)) return [option.path, orOff({ $ref: `#/definitions/${option.format}` })];
  if (Array.isArray(option.default) || LISTS.has(option.format)) return [option.path, orOff({ type: ['array', 'string'] })];
  const type = option.format === 'boolean' ? 'boolean' : ['string', 'number', 'boolean'];
  return [option.path, { description: option.doc, ...(option.choices === undefined ? { type } : { enum: option.choices }) }];
}

/** Builds a nested schema, with `backup.schedule` under `backup`. Unknown keys are rejected. */
function objectOf(entries: readonly Entry[], more: Readonly<Record<string, Schema>> = {}): Schema {
  const groups = Map.groupBy(entries, ([path]) => path.split('.', 1)[0]!);
  const properties = [...groups].map(([name, inside]) => {
    const leaf = inside.find(([path]) => path === name);
    return [name, leaf?.[1] ?? objectOf(inside.map(([path, schema]) => [path.slice(name.length + 1), schema]))];
  });
  return { type: 'object', additionalProperties: false, properties: { ...Object.fromEntries(properties), ...more } };
}
