import { isAlias, isCollection, isMap, isNode, isPair, isScalar, isSeq, type Node, type YAMLMap } from "yaml";
import { MAX_TASK_FILE_BYTES } from "./limits.ts";

/** Maximum depth of lists and maps. A task needs three levels, and the functions that walk a document recurse. */
const MAX_YAML_DEPTH = 32;
/** Maximum number of YAML aliases. It is limited because the YAML library scans all anchors for each alias. */
const MAX_YAML_ALIASES = 512;

/** A YAML node that is not allowed in a task file. */
export interface InvalidYamlNode {
  readonly node: Node;
  readonly expected: string;
}

/**
 * Finds a duplicate key, excessive nesting, or aliases that name nothing or stand for too much. The YAML library's own
 * duplicate check takes quadratic time.
 */
export function findInvalidYamlNode(root: unknown): InvalidYamlNode | undefined {
  let [aliases, copied, deepest] = [0, 0, 0];
  /** What each anchor stands for, with its own aliases expanded: its characters, and its levels. */
  const anchors = new Map<string, { readonly length: number; readonly height: number }>();
  const tooDeep = `at most ${MAX_YAML_DEPTH} levels of lists and maps`;
  const search = (node: unknown, depth: number): InvalidYamlNode | undefined => {
    if (!isNode(node) || !node.anchor) return searchInside(node, depth);
    // An alias inside its own anchor would never end.
    anchors.set(node.anchor, { length: Number.POSITIVE_INFINITY, height: 0 });
    const [copiedBefore, deepestBefore, [start = 0, end = 0] = []] = [copied, deepest, node.range ?? []];
    deepest = depth;
    const bad = searchInside(node, depth);
    anchors.set(node.anchor, { length: end - start + copied - copiedBefore, height: deepest - depth });
    deepest = Math.max(deepest, deepestBefore);
    return bad;
  };
  const searchInside = (node: unknown, depth: number): InvalidYamlNode | undefined => {
    if (isPair(node)) {
      if (isCollection(node.key)) return { node: node.key, expected: "quotes around a text with brackets" };
      return search(node.key, depth) ?? search(node.value, depth);
    }
    if (isAlias(node)) {
      const named = anchors.get(node.source);
      if (named === undefined) return { node, expected: "quotes around a text that begins with *" };
      if (++aliases > MAX_YAML_ALIASES) return { node, expected: `at most ${MAX_YAML_ALIASES} aliases` };
      copied += named.length;
      deepest = Math.max(deepest, depth + named.height);
      if (copied > MAX_TASK_FILE_BYTES)
        return { node, expected: "aliases that stand for at most 1 MB in all" };
      return deepest > MAX_YAML_DEPTH ? { node, expected: `${tooDeep}, with aliases` } : undefined;
    }
    if (!isCollection(node)) return undefined;
    deepest = Math.max(deepest, depth);
    if (depth > MAX_YAML_DEPTH) return { node, expected: tooDeep };
    const keys = new Set<unknown>();
    for (const item of node.items) {
      const key = isMap(node) && isPair(item) && isScalar(item.key) ? item.key : undefined;
      if (key !== undefined && keys.has(key.value)) return { node: key, expected: "each field once" };
      if (key !== undefined) keys.add(key.value);
      const bad = search(item, depth + 1);
      if (bad !== undefined) return bad;
    }
    return undefined;
  };
  return search(root, 0);
}

/**
 * Returns a function that finds the node at a path, as `Document.getIn` does, but in constant time. It does not see
 * later changes of a map.
 */
export function createYamlPathLookup(root: unknown): (keys: readonly PropertyKey[]) => unknown {
  const maps = new Map<YAMLMap, ReadonlyMap<string, unknown>>();
  const childOf = (node: unknown, key: PropertyKey): unknown => {
    if (isSeq(node)) return node.items[Number(key)];
    if (!isMap(node)) return undefined;
    if (!maps.has(node))
      maps.set(
        node,
        new Map(node.items.map(({ key, value }) => [String(isScalar(key) && String(key.value)), value])),
      );
    return maps.get(node)?.get(String(key));
  };
  return (keys) => keys.reduce(childOf, root);
}
