/** Parses docs/reference/json.md. */

export interface Documented {
  readonly path: string;
  /** Whether the page documents the field as possibly absent. */
  readonly optional: boolean;
  /** The enclosing object that may be absent. */
  readonly within?: string | undefined;
}

/** Returns the documented fields by heading. */
export function documentedFields(text: string): Map<string, Documented[]> {
  const sections = text.split(/^## /m).slice(1);
  return new Map(sections.map((section) => [section.split('\n')[0]!, fieldsOf(section.split('\n'))]));
}

/** The fields of an object are indented below it: `* a[]`, then `  * b, c: meaning`. */
function fieldsOf(lines: readonly string[]): Documented[] {
  const above: (Documented & { readonly indent: number })[] = [];
  return lines.flatMap((line, index) => {
    const [, spaces, names, meaning = ''] = /^( *)\* ((?:`[^`]+`(?:, )?)+)(?:: (.*))?$/.exec(line) ?? [];
    if (spaces === undefined || names === undefined) return [];
    const indent = spaces.length;
    while (above.length > 0 && above.at(-1)!.indent >= indent) above.pop();
    const parent = above.at(-1);
    const optional = /\babsent\b/.test(meaning);
    const within = parent?.optional === true ? parent.path : parent?.within;
    const fields = [...names.matchAll(/`([^`]+)`/g)].map(([, name]) => ({
      path: parent === undefined ? name! : `${parent.path}.${name}`,
      optional,
      within,
    }));
    if (!lines[index + 1]?.startsWith(`${spaces}  * `)) return fields;
    const [object, ...others] = fields;
    if (object === undefined || others.length > 0) throw new Error(`fields below several objects: ${line}`);
    above.push({ ...object, indent });
    // The object itself counts as a value only if it may be `null`.
    return meaning.includes('`null`') ? [{ ...object, optional: true }] : [];
  });
}

/** Returns paths such as `backups[].copies[].store`. An empty list is its own path. */
export function pathsOf(value: unknown, path = ''): string[] {
  if (Array.isArray(value)) return value.length === 0 ? [`${path}[]`] : value.flatMap((item: unknown) => pathsOf(item, `${path}[]`));
  if (typeof value !== 'object' || value === null) return [path];
  return Object.entries(value).flatMap(([key, item]) => pathsOf(item, path === '' ? key : `${path}.${key}`));
}

/** `a.*` matches everything below `a`. The page documents the fields of an error only once. */
export function covers(documentedPath: string, seen: string): boolean {
  if (!documentedPath.endsWith('.*')) return documentedPath === seen;
  const parent = documentedPath.slice(0, -2);
  if (/(?:^|\.)error$/.test(parent)) return ['code', 'message', 'hint'].some((field) => seen === `${parent}.${field}`);
  return seen === parent || seen.startsWith(`${parent}.`) || seen.startsWith(`${parent}[]`);
}

/** An empty list shows none of its fields. */
function isEmptyListOf(seen: string, documentedPath: string): boolean {
  return seen.endsWith('[]') && documentedPath.startsWith(`${seen}.`);
}

export function isUndocumented(path: string, fields: readonly Documented[]): boolean {
  return !fields.some((field) => covers(field.path, path) || isEmptyListOf(path, field.path));
}
