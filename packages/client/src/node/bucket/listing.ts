import type { _Object, ListObjectsV2Output } from "@aws-sdk/client-s3";

/** A file in a bucket. */
export interface BucketFile {
  readonly key: string;
  /** The size in bytes. */
  readonly size: number;
  readonly etag: string;
}

/** The bucket's answers do not add up to a complete listing. The message says why. */
export class IncompleteListing extends Error {}

/** Maximum number of consecutive empty pages. S3 sends such pages while it skips deleted objects. */
const MAX_EMPTY_PAGES = 10_000;

/** Number of keys in a full page. */
const KEYS_PER_PAGE = 1_000;

/** One response to ListObjectsV2. */
interface Page {
  readonly entries: readonly BucketFile[];
  /** Token of the next page. Undefined on the last one. */
  readonly next: string | undefined;
}

/**
 * Returns the first `most` files whose keys begin with `prefix`. Throws `IncompleteListing` if some may be missing.
 * @param ask sends a ListObjectsV2 request with the given continuation token
 */
export async function listFiles(
  ask: (token: string | undefined) => Promise<ListObjectsV2Output>,
  prefix: string,
  most: number,
): Promise<BucketFile[]> {
  const files: BucketFile[] = [];
  const [keys, tokens] = [new Set<string>(), new Set<string>()];
  let token: string | undefined;
  for (let emptyPages = 0; ;) {
    const { entries, next } = readPage(await ask(token));
    for (const entry of entries) {
      const shown = JSON.stringify(entry.key);
      if (!entry.key.startsWith(prefix)) throw new IncompleteListing(`it has ${shown} of another folder`);
      if (keys.has(entry.key)) throw new IncompleteListing(`it repeats ${shown}`);
      keys.add(entry.key);
      // Skip the empty objects that web consoles create to represent folders.
      if (!entry.key.endsWith("/")) files.push(entry);
    }
    if (next === undefined || files.length >= most) return files.slice(0, most);
    if (tokens.has(next)) throw new IncompleteListing("it repeats the token of a page");
    emptyPages = entries.length === 0 ? emptyPages + 1 : 0;
    if (emptyPages > MAX_EMPTY_PAGES) throw new IncompleteListing("its empty pages do not end");
    tokens.add(next);
    token = next;
  }
}

function readPage(page: ListObjectsV2Output): Page {
  const { Contents = [], KeyCount, IsTruncated, Name } = page;
  if ((IsTruncated ?? KeyCount ?? Name ?? Contents[0]) === undefined)
    throw new IncompleteListing("the answer is no listing");
  // A store that does not support `encoding-type` returns the keys unencoded.
  const entries = Contents.map((entry) => readEntry(entry, page.EncodingType === "url"));
  if ((KeyCount ?? 0) > entries.length)
    throw new IncompleteListing(`a page announces ${KeyCount} files and has ${entries.length}`);
  const next = page.NextContinuationToken || undefined;
  if (next === undefined && IsTruncated === true)
    throw new IncompleteListing("a page is not the last, but has no token for the next");
  if (next === undefined && IsTruncated === undefined && entries.length >= KEYS_PER_PAGE)
    throw new IncompleteListing("a full page does not say whether it is the last");
  return { entries, next: IsTruncated === false ? undefined : next };
}

function readEntry({ Key: key, Size: size, ETag = "" }: _Object, isEncoded: boolean): BucketFile {
  if (!key || size === undefined || !Number.isSafeInteger(size))
    throw new IncompleteListing("a file has no key or no size");
  const etag = ETag.replace(/^"|"$/g, "");
  try {
    return { key: isEncoded ? decodeURIComponent(key.replaceAll("+", " ")) : key, size, etag };
  } catch {
    throw new IncompleteListing(`the key ${JSON.stringify(key)} is not encoded as the page says`);
  }
}
