import { text } from "node:stream/consumers";
import { type InputLinks, linkTo, pathProblem, type Selection, selectedPath } from "@dekuper/protocol";
import { z } from "zod";
import { type FileFetcher, HUGGING_FACE_URL, PermanentDownloadError, withoutQuery } from "./get.ts";

/** Maximum number of pages in a Hugging Face repository listing. A page has about 1,000 files. */
const MAX_PAGES = 200;
/** Maximum number of files of one input. */
const MAX_FILES = 200_000;

/** A file on the Internet. */
export interface RemoteFile {
  /** The file's path relative to the source. Empty if the source is a single file. */
  readonly path: string;
  url: string;
  /** The file's size in bytes, if known. */
  readonly size?: number;
  readonly etag?: string;
  /** The expected hash, if known. `head` is a prefix that is hashed before the content, such as git's blob header. */
  readonly hash?: { readonly kind: "sha256" | "sha1" | "md5"; readonly hex: string; readonly head?: string };
  /** The cache key that identifies the file's content. */
  readonly key: string;
}

/** Requests presigned URLs for a bucket's files from the consumer's client, starting at index `first`. */
export type RequestPresignedUrls = (first: number) => Promise<InputLinks>;

/** Lists the files of a source: `hf://NAME@COMMIT`, `https://...#sha256=HEX` or `https://...#listing=HEX`. */
export async function listRemoteFiles(
  from: string,
  {
    get,
    links,
    signal,
  }: { readonly get: FileFetcher; readonly links: RequestPresignedUrls; readonly signal: AbortSignal },
  select?: Selection,
): Promise<RemoteFile[]> {
  if (from.startsWith("hf://")) return listRepositoryFiles(from.slice("hf://".length), get, signal, select);
  const [url = "", sum = ""] = from.split("#");
  const [kind, hex = ""] = sum.split("=");
  if (kind === "sha256") return [{ path: "", url, hash: { kind, hex }, key: `sha256:${hex}` }];
  return listBucketFiles(url, links);
}

/** Collects all pages of presigned URLs. Throws `PermanentDownloadError` unless they list each file exactly once. */
async function listBucketFiles(url: string, links: RequestPresignedUrls): Promise<RemoteFile[]> {
  const files: RemoteFile[] = [];
  let total: number | undefined;
  do {
    const page = await links(files.length);
    total ??= page.total;
    if (total > MAX_FILES)
      throw new PermanentDownloadError(`it has ${total} files, at most ${MAX_FILES} are possible`);
    const end = files.length + page.files.length;
    if (page.total !== total || page.first !== files.length || end === files.length || end > total)
      throw new PermanentDownloadError(`its pages of links do not add up to ${total} files`);
    files.push(...filesFromPresignedUrls(url, page));
  } while (files.length < total);
  return requireUniquePaths(files);
}

/** Converts a page of presigned URLs into remote files. */
export function filesFromPresignedUrls(base: string, { query, files }: InputLinks): RemoteFile[] {
  return files.map(({ path, size, etag, signature }) => ({
    path: requireValidPath(decodeURIComponent(path).replace(/^\//, "")),
    url: linkTo(base, query, { path, signature }),
    size,
    etag,
    // An object's ETag is its MD5 hash, except after a multipart upload or encryption with the owner's key.
    ...(/^[0-9a-f]{32}$/.test(etag) && { hash: { kind: "md5" as const, hex: etag } }),
    key: `${base}${path} ${etag} ${size}`,
  }));
}

/** A page of a Hugging Face repository listing. Entries for files must have a size and a git or LFS hash. */
const huggingFacePageSchema = z.array(
  z.union([
    z
      .object({
        type: z.literal("file"),
        path: z.string().min(1),
        oid: z.string().default(""),
        size: z.int().nonnegative(),
        lfs: z.object({ oid: z.string() }).nullish(),
      })
      .refine(({ oid, lfs }) => (lfs?.oid ?? oid) !== ""),
    z.object({ type: z.string().refine((type) => type !== "file") }).transform(() => undefined),
  ]),
);

async function listRepositoryFiles(
  source: string,
  get: FileFetcher,
  signal: AbortSignal,
  select?: Selection,
): Promise<RemoteFile[]> {
  const [name = "", commit = ""] = source.split("@");
  const kind = name.startsWith("datasets/") ? "" : "models/";
  const files: RemoteFile[] = [];
  // The selected path may be a file, which cannot be listed, so list its parent unless there are `include` patterns.
  const folder =
    select?.path
      .split("/")
      .slice(0, select.include ? undefined : -1)
      .filter(Boolean) ?? [];
  const tree = [commit, ...folder].map(encodeURIComponent).join("/");
  let url: string | undefined = `${HUGGING_FACE_URL}/api/${kind}${name}/tree/${tree}?recursive=true`;
  const asked = new Set<string>();
  while (url !== undefined) {
    if (asked.size === MAX_PAGES) throw new PermanentDownloadError(`${name} has too many files`);
    if (asked.has(url)) throw new PermanentDownloadError(`the listing of ${name} repeats a page`);
    asked.add(url);
    const answer = await get({ url, signal });
    // A truncated page fails to parse. That error is not `PermanentDownloadError`, so the listing is retried.
    const page = huggingFacePageSchema.safeParse(JSON.parse(await text(answer)));
    if (!page.success) throw new PermanentDownloadError(`the answer for ${name} is no listing`);
    for (const { path, oid, size, lfs } of page.data.filter((entry) => entry !== undefined)) {
      const hex = lfs?.oid ?? oid;
      const below = selectedPath(path, select);
      if (below === undefined) continue;
      files.push({
        path: requireValidPath(below),
        url: `${HUGGING_FACE_URL}/${name}/resolve/${commit}/${path.split("/").map(encodeURIComponent).join("/")}`,
        size,
        // For small files, which are not in LFS, Hugging Face reports the git blob hash.
        hash: lfs ? { kind: "sha256", hex } : { kind: "sha1", hex, head: `blob ${size}\0` },
        key: `${lfs ? "sha256" : "git"}:${hex}`,
      });
    }
    url = nextPageOf(String(answer.headers.link ?? ""), url);
  }
  if (select !== undefined && files.length === 0)
    throw new PermanentDownloadError(`${name} has none of the wanted files`);
  return requireUniquePaths(files);
}

/** Finds the next page in a `Link` header (RFC 8288). Returns undefined on the last page. */
function nextPageOf(header: string, url: string): string | undefined {
  for (const [, target = "", parameters = ""] of header.matchAll(/<([^>]*)>([^<]*)/g)) {
    const [, quoted, bare] = /;\s*rel\s*=\s*(?:"([^"]*)"|([^\s;,]+))/i.exec(parameters) ?? [];
    const relations = (quoted ?? bare ?? "").toLowerCase().split(/\s+/);
    if (!relations.includes("next")) continue;
    const next = URL.parse(target, url);
    if (next === null) throw new PermanentDownloadError("its listing has a next page without an address");
    return next.href;
  }
  return undefined;
}

/** Throws `PermanentDownloadError` if a path occurs twice, which means that pages overlap and files may be missing. */
function requireUniquePaths(files: RemoteFile[]): RemoteFile[] {
  const paths = new Set<string>();
  for (const { path } of files) {
    if (paths.has(path))
      throw new PermanentDownloadError(`its listing repeats ${JSON.stringify(withoutQuery(path))}`);
    paths.add(path);
  }
  return files;
}

function requireValidPath(path: string): string {
  const problem = path === "" ? undefined : pathProblem(path);
  if (problem === undefined) return path;
  throw new PermanentDownloadError(
    `the file ${JSON.stringify(withoutQuery(path))} cannot be in a folder: ${problem}`,
  );
}
