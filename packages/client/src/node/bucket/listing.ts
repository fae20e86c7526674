import { elementsOf, textOf } from "./xml.ts";

/** A file in a bucket. */
export interface BucketFile {
  readonly key: string;
  /** Bytes. */
  readonly size: number;
  readonly etag: string;
}

/** The bucket's answers do not add up to a complete listing. The message says why. */
export class IncompleteListing extends Error {}

/** Maximum number of pages in a row without a key. S3 sends such pages while it passes over deleted files. */
const MAX_EMPTY_PAGES = 10_000;

/** Number of keys of a full page. */
const FULL_PAGE = 1_000;

/** An answer to ListObjectsV2. */
interface Page {
  readonly entries: readonly BucketFile[];
  /** Token of the next page. Undefined on the last one. */
  readonly next: string | undefined;
}

/**
 * Returns the first `most` files whose keys begin with `prefix`. Throws `IncompleteListing` if some may be missing.
 * @param ask sends ListObjectsV2 with a query, and returns the answer's body
 */
export async function listFiles(
  ask: (query: URLSearchParams) => Promise<string>,
  prefix: string,
  most: number,
): Promise<BucketFile[]> {
  const files: BucketFile[] = [];
  const [keys, tokens] = [new Set<string>(), new Set<string>()];
  const query = new URLSearchParams({ "list-type": "2", "encoding-type": "url", prefix });
  for (let emptyPages = 0; ; ) {
    const { entries, next } = readPage(await ask(query));
    for (const entry of entries) {
      const shown = JSON.stringify(entry.key);
      if (!entry.key.startsWith(prefix)) throw new IncompleteListing(`it has ${shown} of another folder`);
      if (keys.has(entry.key)) throw new IncompleteListing(`it repeats ${shown}`);
      keys.add(entry.key);
      // Consoles show folders with the help of empty files.
      if (!entry.key.endsWith("/")) files.push(entry);
    }
    if (next === undefined || files.length >= most) return files.slice(0, most);
    if (tokens.has(next)) throw new IncompleteListing("it repeats the token of a page");
    emptyPages = entries.length === 0 ? emptyPages + 1 : 0;
    if (emptyPages > MAX_EMPTY_PAGES) throw new IncompleteListing("its empty pages do not end");
    tokens.add(next);
    query.set("continuation-token", next);
  }
}

function readPage(xml: string): Page {
  const root = /<(ListBucketResult|ListObjectsV2Response|ListBucketResponse)[\s>]/.exec(xml)?.[1];
  if (root === undefined) throw new IncompleteListing("the answer is no listing");
  if (!xml.trimEnd().endsWith(`</${root}>`)) throw new IncompleteListing("a page is cut off");
  // A store that does not know `encoding-type` sends the keys as they are.
  const isEncoded = textOf(xml, "EncodingType") === "url";
  const entries = elementsOf(xml, "Contents").map((entry) => readEntry(entry, isEncoded));
  const count = Number(textOf(xml, "KeyCount"));
  if (count > entries.length)
    throw new IncompleteListing(`a page announces ${count} files and has ${entries.length}`);
  const truncated = textOf(xml, "IsTruncated").trim().toLowerCase();
  const next = textOf(xml, "NextContinuationToken") || undefined;
  if (next === undefined && truncated === "true")
    throw new IncompleteListing("a page is not the last, but has no token for the next");
  if (next === undefined && truncated !== "false" && entries.length >= FULL_PAGE)
    throw new IncompleteListing("a full page does not say whether it is the last");
  return { entries, next: truncated === "false" ? undefined : next };
}

function readEntry(xml: string, isEncoded: boolean): BucketFile {
  const [key, size] = [textOf(xml, "Key"), textOf(xml, "Size").trim()];
  if (key === "" || !/^\d+$/.test(size)) throw new IncompleteListing("a file has no key or no size");
  const etag = textOf(xml, "ETag").replace(/^"|"$/g, "");
  try {
    return { key: isEncoded ? decodeURIComponent(key.replaceAll("+", " ")) : key, size: Number(size), etag };
  } catch {
    throw new IncompleteListing(`the key ${JSON.stringify(key)} is not encoded as the page says`);
  }
}
