/** Compares and extends the text of a configuration file that belongs to the operator. Pure. */
import { isDeepStrictEqual } from 'node:util';
import { type Document, isMap, isScalar, parseDocument, visit, type YAMLMap } from 'yaml';
import { isRecord, orUndefined } from '../util/values.ts';

export const YAML_STYLE = { lineWidth: 0, flowCollectionPadding: false, verifyAliasOrder: false } as const;

/** As in the loader, the password `007` is not the number 7. */
function documentOf(text: string): Document {
  const document = parseDocument(text, { stringKeys: true, logLevel: 'silent' });
  visit(document, {
    Scalar(_, node) {
      if (typeof node.value === 'number' && String(node.value) !== node.source) node.value = node.source;
    },
  });
  return document;
}

export function recordOf(value: unknown): Record<string, unknown> {
  return isRecord(value) ? value : {};
}

/** @returns nothing if the text is no valid YAML */
export function optionsIn(text: string): Record<string, unknown> {
  const document = documentOf(text);
  return document.errors.length > 0 ? {} : recordOf(orUndefined((): unknown => document.toJS({ maxAliasCount: -1 })));
}

/** Returns the names in the order of the file, which an object does not keep for a name such as `2`. */
export function clusterNamesIn(text: string): string[] {
  const clusters = documentOf(text).get('clusters');
  return isMap(clusters) ? clusters.items.map(({ key }) => String(key)) : [];
}

/** Comments, the layout and other clusters do not count. */
export function agreeOnCluster(text: string, otherText: string, cluster: string): boolean {
  const [one, other] = [text, otherText].map(optionsIn).map((all) => ({ ...all, clusters: recordOf(all['clusters'])[cluster] }));
  return isDeepStrictEqual(one, other);
}

/**
 * Sets the options of a cluster. A new one is inserted as lines after the last, so that no other byte changes. Where that
 * does not work, as in `clusters: { … }`, the library writes the file anew, with its comments.
 * @param section a map with the name of the cluster as its only key
 */
export function withCluster(text: string, section: string): string {
  const document = documentOf(text);
  const inserted = withLines(text, document, section);
  const [pair] = (documentOf(section).contents as YAMLMap).items;
  if (!isMap(document.get('clusters'))) document.delete('clusters');
  document.setIn(['clusters', String(pair!.key)], pair!.value);
  for (const map of [document.contents, document.get('clusters')]) (map as YAMLMap).flow = false;
  const rewritten = document.toString(YAML_STYLE);
  return inserted !== undefined && isDeepStrictEqual(optionsIn(inserted), optionsIn(rewritten)) ? inserted : rewritten;
}

function withLines(text: string, document: Document, section: string): string | undefined {
  const clusters = document.get('clusters');
  const key = isMap(clusters) ? clusters.items.at(-1)?.key : undefined;
  if (!isScalar(key)) return undefined;
  const start = key.range![0];
  const indent = ' '.repeat(start - text.lastIndexOf('\n', start) - 1);
  // The last cluster ends with the last indented line before the next top-level key. That line may be a comment.
  const [last = ''] = /^.*(?:(?:\r?\n(?:#.*|[ \t]*))*\r?\n[ \t]+\S.*)*/.exec(text.slice(start)) ?? [];
  const end = start + last.length;
  const lineBreak = text.includes('\r\n') ? '\r\n' : '\n';
  const lines = section.trimEnd().split('\n');
  return text.slice(0, end) + lines.map((line) => lineBreak + indent + line).join('') + text.slice(end);
}
