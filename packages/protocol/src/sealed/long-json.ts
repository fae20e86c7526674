/** JSON that may be longer than the longest string, which has 512 MiB in V8. Its length lies in lists, which go in batches. */

/** Size of a batch that is read, in bytes, and of one that is written, in items. */
const BATCH_BYTES = 2 ** 20;
const BATCH_ITEMS = 4_096;
const [QUOTE, COMMA, BACKSLASH, OPEN_LIST, CLOSE_LIST, OPEN, CLOSE] = [34, 44, 92, 91, 93, 123, 125];

/** Yields the text of `JSON.stringify` for plain data, piece by piece. */
export function* jsonPieces(value: unknown): Generator<string> {
  if (Array.isArray(value)) {
    yield "[";
    for (let at = 0; at < value.length; at += BATCH_ITEMS)
      yield (at === 0 ? "" : ",") + JSON.stringify(value.slice(at, at + BATCH_ITEMS)).slice(1, -1);
    yield "]";
  } else if (typeof value === "object" && value !== null) {
    yield "{";
    const fields = Object.entries(value).filter(([, inner]) => inner !== undefined);
    for (const [at, [name, inner]] of fields.entries()) {
      yield `${at === 0 ? "" : ","}${JSON.stringify(name)}:`;
      yield* jsonPieces(inner);
    }
    yield "}";
  } else yield JSON.stringify(value);
}

/** Does what `JSON.parse` does. Throws if the bytes are no JSON in UTF-8, or if a list has more than `mostItems`. */
export function parseLongJson(bytes: Uint8Array, mostItems: number): unknown {
  const decoder = new TextDecoder("utf-8", { fatal: true, ignoreBOM: true });
  const textOf = (from: number, to: number) => decoder.decode(bytes.subarray(from, to));
  // In the outline, each outermost list has only its number.
  const lists: unknown[][] = [];
  let outline = "";
  let [from, depth] = [0, 0];
  let items: unknown[] = [];
  const takeBatch = (to: number, isLast: boolean): void => {
    const batch: unknown[] = JSON.parse(`[${textOf(from, to)}]`);
    if (batch.length === 0 && (!isLast || items.length > 0)) throw new SyntaxError("an item is missing");
    if (items.length + batch.length > mostItems) throw new RangeError(`a list has over ${mostItems} items`);
    for (const item of batch) items.push(item);
    from = to + 1;
  };
  for (let at = 0; at < bytes.length; at++) {
    const byte = bytes[at];
    if (byte === QUOTE) {
      for (at++; at < bytes.length && bytes[at] !== QUOTE; at++) if (bytes[at] === BACKSLASH) at++;
    } else if (depth === 0) {
      if (byte !== OPEN_LIST) continue;
      items = [];
      outline += `${textOf(from, at)}[${lists.push(items) - 1}`;
      [from, depth] = [at + 1, 1];
    } else if (byte === OPEN_LIST || byte === OPEN) depth++;
    else if (byte === COMMA) {
      if (depth === 1 && at - from >= BATCH_BYTES) takeBatch(at, false);
    } else if ((byte === CLOSE_LIST || byte === CLOSE) && --depth === 0) {
      takeBatch(at, true);
      from = at;
    }
  }
  if (depth > 0) throw new SyntaxError("a list has no end");
  return JSON.parse(outline + textOf(from, bytes.length), (_, inner) =>
    Array.isArray(inner) ? lists[inner[0]] : inner,
  );
}
