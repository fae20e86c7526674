/** Stores a JSON object as its difference from a similar one, in the form of RFC 7386: `null` removes a field. */

export type MergePatch = Readonly<Record<string, unknown>>;

const isObject = (value: unknown): value is MergePatch =>
  typeof value === "object" && value !== null && !Array.isArray(value);

const ownField = (object: MergePatch, name: string): unknown =>
  Object.hasOwn(object, name) ? object[name] : undefined;

/** Returns the patch that turns `base` into `target`. Neither may have a field whose value is `null`. */
export function patchBetween(base: object, target: object): MergePatch {
  const [from, to] = [base as MergePatch, target as MergePatch];
  const changes: [string, unknown][] = [];
  for (const name of new Set([...Object.keys(to), ...Object.keys(from)])) {
    const [before, after] = [ownField(from, name), ownField(to, name)];
    if (before === after) continue;
    if (isObject(before) && isObject(after)) {
      const inner = patchBetween(before, after);
      if (Object.keys(inner).length > 0) changes.push([name, inner]);
    } else if (JSON.stringify(before) !== JSON.stringify(after)) changes.push([name, after ?? null]);
  }
  return Object.fromEntries(changes);
}

/** The result shares all unchanged objects with `base`. */
export function withPatch<Value extends object>(base: Value, patch: MergePatch): Value {
  const fields = new Map<string, unknown>(Object.entries(base));
  for (const [name, change] of Object.entries(patch)) {
    const before = fields.get(name);
    if (change === null) fields.delete(name);
    else fields.set(name, isObject(before) && isObject(change) ? withPatch(before, change) : change);
  }
  return Object.fromEntries(fields) as Value;
}
