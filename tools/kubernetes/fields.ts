/**
 * Writes src/kubernetes/fields.json, which lists the fields of all kinds that Kubernetes stores as protobuf. Requires
 * Go to download the modules. Field numbers and types come from the .proto files. Names, order and the JSON form of
 * empty fields come from the Go structs.
 */
import { execFileSync } from 'node:child_process';
import { readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { basename, dirname, join } from 'node:path';
import { messagesOf, structsOf, type GoField, type GoStruct, type ProtoField } from './fields-source.ts';

const MODULES = ['k8s.io/api', 'k8s.io/apimachinery', 'k8s.io/apiextensions-apiserver', 'k8s.io/kube-aggregator'];
/** The newest release comes first. Older ones add what was removed later, because an old database may still contain it. */
const RELEASES = ['v0.37.4', 'v0.36.8', 'v0.35.12', 'v0.34.13', 'v0.33.13', 'v0.24.3'];
const TARGET = join(import.meta.dirname, '../../src/kubernetes/fields.json');

/** Kubernetes has custom JSON serializers for these types. src/kubernetes/message-reader.ts implements the same ones. */
const SPECIAL = new Set(
  'FieldsV1 IntOrString JSON JSONSchemaPropsOrArray JSONSchemaPropsOrBool JSONSchemaPropsOrStringArray MicroTime Quantity RawExtension Time'.split(
    ' ',
  ),
);
const SCALARS: Readonly<Record<string, string>> = {
  string: '',
  bool: ':bool',
  bytes: ':bytes',
  double: ':double',
  int32: ':int',
  int64: ':int',
};

/** Applies where Go and JSON use a plain list instead of the message. */
const LIST = { name: '', pointer: false, omitEmpty: false, omitZero: false };
/** Applies to the fields of special types, which are simply present or absent. */
const UNTAGGED = { pointer: true, omitEmpty: true, omitZero: false };

interface Message {
  readonly fields: readonly Field[];
  /** Undefined if Go uses a list or a map instead of a struct. */
  readonly struct: GoStruct | undefined;
}

interface Field extends ProtoField, GoField {
  /** True if newer releases removed the field. */
  readonly dropped?: boolean;
}

/** Messages are keyed by full name, such as `k8s.io.api.core.v1.Pod`. */
const messages = new Map<string, Message>();
/** Maps each package to its name in the table, such as `k8s.io.api.apps.v1` to `apps/v1`. */
const packages = new Map<string, string>();

for (const release of RELEASES) for (const module of MODULES) readModule(module, downloadModule(module, release));
writeFileSync(TARGET, formatTable());

function downloadModule(module: string, release: string): string {
  const output = execFileSync('go', ['mod', 'download', '-json', `${module}@${release}`], { cwd: tmpdir(), encoding: 'utf8' });
  return (JSON.parse(output) as { Dir: string }).Dir;
}

function readModule(module: string, directory: string): void {
  for (const path of readdirSync(directory, { recursive: true, encoding: 'utf8' }).sort()) {
    if (basename(path) !== 'generated.proto' || /testapigroup|meta\/v1beta1|vendor|example/.test(path)) continue;
    const packageDirectory = join(directory, dirname(path));
    const sources = readdirSync(packageDirectory).filter((name) => name.endsWith('.go') && !/_test\.go$|^generated\.|^zz_/.test(name));
    const code = sources.map((name) => readFileSync(join(packageDirectory, name), 'utf8')).join('\n');
    const group = /\bGroupName\s*=\s*"(.*)"/.exec(code)?.[1];
    const name = `${module}/${dirname(path)}`.replaceAll('/', '.');
    packages.set(name, group === undefined || group === 'meta.k8s.io' ? 'meta' : join(group, basename(packageDirectory)));
    const structs = structsOf(code);
    for (const [message, fields] of messagesOf(readFileSync(join(directory, path), 'utf8'))) {
      // `type MatchCondition v1.MatchCondition` has the fields of the stable version.
      const stable = new RegExp(`^type ${message} v1\\.(\\w+)$`, 'm').exec(code)?.[1];
      const struct = structs.get(message) ?? messages.get(`${name.replace(/\w+$/, 'v1')}.${stable}`)?.struct;
      addMessage(`${name}.${message}`, struct, fields);
    }
  }
}

function addMessage(name: string, struct: GoStruct | undefined, protoFields: readonly ProtoField[]): void {
  const order = [...(struct?.fields.keys() ?? [])];
  const fields = protoFields
    .toSorted((one, other) => order.indexOf(one.number) - order.indexOf(other.number))
    .map((field) => ({ ...field, ...(struct?.fields.get(field.number) ?? (struct ? UNTAGGED : LIST)) }));
  const newer = messages.get(name);
  const dropped = fields.filter((old) => !newer?.fields.some((field) => field.number === old.number || field.name === old.name));
  if (newer === undefined) messages.set(name, { struct, fields });
  else messages.set(name, { ...newer, fields: [...newer.fields, ...dropped.map((field) => ({ ...field, dropped: true }))] });
}

/** Formats one line per message, in the format that src/kubernetes/fields.ts reads. */
function formatTable(): string {
  const reached = new Set(
    [...messages].flatMap(([name, { struct }]) => (struct?.kind === true || shortNameOf(name) === 'WatchEvent' ? [name] : [])),
  );
  const lines = new Map<string, string[]>();
  for (const name of reached) {
    const { struct, fields } = messages.get(name) ?? { struct: undefined, fields: [] };
    const untagged = fields.some(({ number, dropped }) => dropped !== true && struct?.fields.has(number) === false);
    if (struct === undefined && fields.length !== 1) throw new Error(`cannot find the Go struct or the protobuf message for ${name}`);
    if ((struct?.hasCustomJson === true || untagged) && !SPECIAL.has(shortNameOf(name)))
      throw new Error(`${name} has a custom JSON format: implement it in src/kubernetes/message-reader.ts`);
    for (const { type } of fields) if (SCALARS[type] === undefined) reached.add(fullName(type, name));
    const packageName = packages.get(packageOf(name)) ?? '';
    const line = [shortNameOf(name), ...fields.map((field, index) => formatField(field, fields[index - 1]?.number ?? 0, name))];
    lines.set(packageName, [...(lines.get(packageName) ?? []), line.join(' ')]);
  }
  const sorted = [...lines]
    .sort(([one], [other]) => (one < other ? -1 : 1))
    .map(([packageName, text]) => [packageName, text.sort()] as const);
  return `${JSON.stringify(Object.fromEntries(sorted), null, 2)}\n`;
}

function formatField(field: Field, previous: number, message: string): string {
  const number = field.number === previous + 1 ? '' : `=${field.number}`;
  const scalar = SCALARS[field.type];
  const single = field.form === 'one';
  const struct = scalar === undefined && messages.get(fullName(field.type, message))?.struct !== undefined;
  // Go's omitempty never omits a struct.
  const omits = field.name === '' || field.dropped === true || field.omitZero || (field.omitEmpty && !(single && struct && !field.pointer));
  const slice = single && (field.type === 'bytes' || (scalar === undefined && !struct));
  const marks = [{ one: '', list: '[]', map: '{}' }[field.form], field.pointer || (slice && !omits) ? '*' : '', omits ? '' : '!'];
  return [field.name, number, scalar ?? `:${reference(field.type, message)}`, ...marks].join('');
}

/** Omits the package if the message is in the same package, in `meta` or in `v1`, which are searched in that order. */
function reference(type: string, message: string): string {
  const full = fullName(type, message);
  const name = shortNameOf(full);
  const packageName = packages.get(packageOf(full)) ?? '';
  const found = [packages.get(packageOf(message)), 'meta', 'v1'].find((candidate) =>
    [...packages].some(([proto, version]) => version === candidate && messages.has(`${proto}.${name}`)),
  );
  return found === packageName ? name : `${packageName}.${name}`;
}

function fullName(type: string, message: string): string {
  return type.includes('.') ? type.replace(/^\./, '') : `${packageOf(message)}.${type}`;
}

function packageOf(name: string): string {
  return name.slice(0, name.lastIndexOf('.'));
}

function shortNameOf(name: string): string {
  return name.slice(name.lastIndexOf('.') + 1);
}
