import {
  HUGGING_FACE_URL,
  type HubFile,
  type HubPage,
  hubFileUrl,
  type InputLinks,
  linkTo,
  listHubFiles,
  pathProblem,
  type Selection,
  selectedPath,
} from "@dekuper/protocol";
import type { FileToDownload, ListingPage } from "../chunks/download-calls.ts";
import { PermanentDownloadError } from "./failures.ts";

/** Maximum number of files of one input. */
const MAX_FILES = 200_000;

/** A file on the Internet. */
export interface RemoteFile extends Pick<FileToDownload, "etag" | "hash"> {
  /** The file's path relative to the source. Empty if the source is a single file. */
  readonly path: string;
  readonly url: string;
  /** The file's size in bytes, if known. */
  readonly size?: number;
  /** The cache key that identifies the file's content. */
  readonly key: string;
}

/** Requests presigned URLs for a bucket's files from the consumer's client, starting at index `first`. */
export type RequestPresignedUrls = (first: number) => Promise<InputLinks>;

export type ReadListingPage = (url: string) => Promise<ListingPage>;

/** Lists the files of a source: `hf://NAME@COMMIT`, `https://...#sha256=HEX` or `https://...#listing=HEX`. */
export async function listRemoteFiles(
  from: string,
  { get, links }: { readonly get: ReadListingPage; readonly links: RequestPresignedUrls },
  select?: Selection,
): Promise<RemoteFile[]> {
  if (from.startsWith("hf://")) return listRepositoryFiles(from, get, select);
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

async function listRepositoryFiles(
  from: string,
  get: ReadListingPage,
  select?: Selection,
): Promise<RemoteFile[]> {
  const getPage = async (url: string): Promise<HubPage> => {
    const { text, link } = await get(url);
    // A truncated page fails to parse. That error is not `PermanentDownloadError`, so the listing is retried.
    return { body: JSON.parse(text), link };
  };
  const fail = (why: string): Error => new PermanentDownloadError(why);
  return repositoryFilesOf(
    from,
    await listHubFiles(HUGGING_FACE_URL, { from, select }, { getPage, fail }),
    select,
  );
}

/** Converts the listing of a Hugging Face repository into remote files, in the same order. */
export function repositoryFilesOf(
  from: string,
  listed: readonly HubFile[],
  select?: Selection,
): RemoteFile[] {
  const files = listed.map(({ path, size, oid: hex, isLfs }): RemoteFile => {
    const below = selectedPath(path, select);
    if (below === undefined) throw new PermanentDownloadError("its listing has a file that is not wanted");
    return {
      path: requireValidPath(below),
      url: hubFileUrl(HUGGING_FACE_URL, from, path),
      size,
      hash: isLfs ? { kind: "sha256", hex } : { kind: "sha1", hex, head: `blob ${size}\0` },
      key: `${isLfs ? "sha256" : "git"}:${hex}`,
    };
  });
  return requireUniquePaths(files);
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

/** Strips a query for use in error messages, because a signature in it would grant access to the file. */
const withoutQuery = (path: string): string => path.split("?")[0] ?? "";
