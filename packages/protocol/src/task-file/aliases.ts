import { isAlias, isCollection, isMap, isNode, isPair, isScalar, isSeq, type Node, type Pair } from "yaml";

const isMergeKey = ({ key }: Pair): boolean => isScalar(key) && typeof key.value === "symbol";
const keyOf = ({ key }: Pair): unknown => (isScalar(key) ? key.value : key);

/**
 * Replaces each alias by a copy of what it names, and each `<<` by the fields that it merges. Every role then has nodes of
 * its own, which can be normalized without changing another role. `findInvalidYamlNode` bounds the result's size.
 */
export function expandAliases(root: unknown): void {
  const anchors = new Map<string, Node>();
  const expand = (node: unknown): unknown => {
    if (isAlias(node)) return anchors.get(node.source)?.clone() ?? node;
    if (isNode(node) && node.anchor) anchors.set(node.anchor, node);
    if (isPair(node)) [node.key, node.value] = [expand(node.key), expand(node.value)];
    if (isCollection(node)) node.items = node.items.map(expand) as typeof node.items;
    if (isMap(node)) node.items = withMergedFields(node.items);
    return node;
  };
  expand(root);
}

/** A map's own fields win over merged ones, and earlier merged ones over later ones. */
function withMergedFields(pairs: readonly Pair[]): Pair[] {
  const known = new Set(pairs.map(keyOf));
  return pairs.flatMap((pair) => {
    const sources = isSeq(pair.value) ? pair.value.items : [pair.value];
    if (!isMergeKey(pair) || !sources.every(isMap)) return pair;
    return sources
      .flatMap(({ items }) => items)
      .filter((field) => !known.has(keyOf(field)) && known.add(keyOf(field)));
  });
}
