/**
 * Reads and writes JSON that may exceed V8's 512 MiB string limit. The bulk of such JSON is in arrays, which are processed
 * in batches.
 */

/** Arrays are parsed in batches of this many bytes, and serialized in batches of a fixed number of items. */
const PARSE_BATCH_BYTES = 2 ** 20;
const STRINGIFY_BATCH_ITEMS = 4_096;
const [QUOTE, COMMA, BACKSLASH, OPEN_LIST, CLOSE_LIST, OPEN, CLOSE] = [34, 44, 92, 91, 93, 123, 125];

/** Yields the text of `JSON.stringify` for plain data, piece by piece. */
export function* stringifyInPieces(value: unknown): Generator<string> {
  if (Array.isArray(value)) {
    yield "[";
    for (let at = 0; at < value.length; at += STRINGIFY_BATCH_ITEMS)
      yield (at === 0 ? "" : ",") + JSON.stringify(value.slice(at, at + STRINGIFY_BATCH_ITEMS)).slice(1, -1);
    yield "]";
  } else if (typeof value === "object" && value !== null) {
    yield "{";
    const fields = Object.entries(value).filter(([, inner]) => inner !== undefined);
    for (const [at, [name, inner]] of fields.entries()) {
      yield `${at === 0 ? "" : ","}${JSON.stringify(name)}:`;
      yield* stringifyInPieces(inner);
    }
    yield "}";
  } else yield JSON.stringify(value);
}

/**
 * Like `JSON.parse`, but without a size limit. Throws if the bytes are not UTF-8 JSON, or if an array has more than
 * `mostItems` items.
 */
export function parseLongJson(bytes: Uint8Array, mostItems: number): unknown {
  const decoder = new TextDecoder("utf-8", { fatal: true, ignoreBOM: true });
  const textOf = (from: number, to: number) => decoder.decode(bytes.subarray(from, to));
  // `outline` is the JSON text with each outermost array's content replaced by its index in `lists`.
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
      if (depth === 1 && at - from >= PARSE_BATCH_BYTES) takeBatch(at, false);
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
