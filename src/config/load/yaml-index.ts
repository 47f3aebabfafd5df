/**
 * Finds duplicate keys and the targets of aliases in one pass. The library would search the map for each key, and the
 * document for each alias.
 */
import type { Alias, Document, Node, Scalar } from 'yaml';

export interface YamlIndex {
  /** Each key that repeats an earlier one of its map. */
  readonly duplicateKeys: readonly Scalar[];
  readonly aliasTargets: ReadonlyMap<Alias, Node | undefined>;
}

export function indexYaml(document: Document, { isAlias, isMap, isScalar, visit }: typeof import('yaml')): YamlIndex {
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
