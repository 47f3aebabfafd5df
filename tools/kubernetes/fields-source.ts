/** Parses the two sources of the field table: messages in .proto files, and Go structs with their tags. */

export interface ProtoField {
  readonly name: string;
  readonly number: number;
  /** The type as written in the file: `string`, `PodSpec` or `.k8s.io.api.core.v1.PodSpec`. For a map, this is the value type. */
  readonly type: string;
  readonly form: 'one' | 'list' | 'map';
}

export interface GoField {
  /** The JSON name. It is empty for an embedded struct, whose fields are inlined in JSON. */
  readonly name: string;
  readonly pointer: boolean;
  readonly omitEmpty: boolean;
  readonly omitZero: boolean;
}

export interface GoStruct {
  /** The fields by protobuf number, in struct order, which is also the JSON order. */
  readonly fields: ReadonlyMap<number, GoField>;
  /** True if it has apiVersion and kind. */
  readonly kind: boolean;
  /** True if it has a custom MarshalJSON function. */
  readonly hasCustomJson: boolean;
}

export function messagesOf(text: string): Map<string, ProtoField[]> {
  const messages = text.matchAll(/^message (\w+) \{\n(.*?)^\}/gms);
  return new Map(Array.from(messages, ([, name = '', body = '']) => [name, body.split('\n').flatMap(protoField)]));
}

function protoField(line: string): ProtoField[] {
  if (/^\s*(?:\/\/|$)/.test(line)) return [];
  const [, repeated, values, type = values, name, number] =
    /^ {2}(?:optional |required |(repeated )|map<string, (\S+)> )([\w.]+ )?(\w+) = (\d+);$/.exec(line) ?? [];
  if (type === undefined || name === undefined) throw new Error(`cannot read this line of a .proto file: ${line.trim()}`);
  const form = values !== undefined ? 'map' : repeated !== undefined ? 'list' : 'one';
  return [{ name, number: Number(number), type: type.trim(), form }];
}

export function structsOf(code: string): Map<string, GoStruct> {
  const ownJson = new Set(Array.from(code.matchAll(/^func \(\w+ \*?(\w+)\) MarshalJSON\(/gm), ([, name]) => name));
  const structs = code.matchAll(/^type (\w+) struct ?\{(?:\}|\n(.*?)^\})/gms);
  return new Map(
    Array.from(structs, ([, name = '', body = '']) => {
      const lines = body.matchAll(/^\t(?:(\w+)\s+)?([^\s`/]+)\s+`([^`]*)`/gm);
      const fields = new Map(Array.from(lines).flatMap(([, own = '', type = '', tags = '']) => goField(own, type, tags)));
      return [name, { fields, kind: /^\t(?:\w+\.)?TypeMeta\s+`(?!.*protobuf)/m.test(body), hasCustomJson: ownJson.has(name) }];
    }),
  );
}

function goField(goName: string, type: string, tags: string): [number, GoField][] {
  const number = /protobuf:"\w+,(\d+)/.exec(tags)?.[1];
  if (number === undefined) return [];
  const [tag = '', ...options] = (/json:"([^"]*)"/.exec(tags)?.[1] ?? '').split(',');
  // JSON omits fields tagged `-`, but the serializers of special types need them.
  const name = tag === '-' ? '' : tag;
  const omits = { omitEmpty: options.includes('omitempty'), omitZero: options.includes('omitzero') };
  return [[Number(number), { name: name || goName, pointer: type.startsWith('*'), ...omits }]];
}
