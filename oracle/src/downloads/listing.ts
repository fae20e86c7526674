import { text } from "node:stream/consumers";
import { type InputLinks, pathProblem } from "@dekuper/protocol";
import { type Get, HUB, nameOf, Unfit } from "./get.ts";

/** Maximum number of pages of a repository's list. Each has about 1,000 files. */
const MAX_PAGES = 200;
/** Maximum number of files of one input. */
const MAX_FILES = 200_000;

/** A file on the Internet. */
export interface RemoteFile {
  /** Its path below the source's place. Empty if the source is one file. */
  readonly path: string;
  url: string;
  /** Bytes, if known. */
  readonly size?: number;
  readonly etag?: string;
  /** The hash that it must have, if known. `head` is hashed first, as git does. */
  readonly hash?: { readonly kind: "sha256" | "sha1" | "md5"; readonly hex: string; readonly head?: string };
  /** Identifies its content among those that the node has. */
  readonly key: string;
}

/** Asks the consumer's client for links to the files of a bucket, from the `first` one on. */
export type AskLinks = (first: number) => Promise<InputLinks>;

/** Lists the files of a source: `hf://NAME@COMMIT`, `https://...#sha256=HEX` or `https://...#listing=HEX`. */
export async function filesOf(
  from: string,
  { get, links, signal }: { readonly get: Get; readonly links: AskLinks; readonly signal: AbortSignal },
): Promise<RemoteFile[]> {
  if (from.startsWith("hf://")) return repositoryFiles(from.slice("hf://".length), get, signal);
  const [url = "", sum = ""] = from.split("#");
  const [kind, hex = ""] = sum.split("=");
  if (kind === "sha256") return [{ path: "", url, hash: { kind, hex }, key: `sha256:${hex}` }];
  const files: RemoteFile[] = [];
  for (let total = 1; files.length < total; ) {
    const page = await links(files.length);
    total = page.total;
    if (total > MAX_FILES) throw new Unfit(`it has ${total} files, at most ${MAX_FILES} are possible`);
    files.push(...linkedFiles(url, page));
  }
  return files;
}

/** The files that links lead to. */
export function linkedFiles(base: string, { query, files }: InputLinks): RemoteFile[] {
  return files.map(({ path, size, etag, signature }) => ({
    path: checked(decodeURIComponent(path).replace(/^\//, "")),
    url: `${base}${path}?${query}&X-Amz-Signature=${signature}`,
    size,
    etag,
    // Buckets use a file's MD5 as its ETag, unless it was uploaded in parts or is encrypted with a key of its owner.
    ...(/^[0-9a-f]{32}$/.test(etag) && { hash: { kind: "md5" as const, hex: etag } }),
    key: `${base}${path} ${etag} ${size}`,
  }));
}

interface HubEntry {
  readonly type: string;
  readonly path: string;
  readonly oid: string;
  readonly size: number;
  readonly lfs?: { readonly oid: string };
}

async function repositoryFiles(source: string, get: Get, signal: AbortSignal): Promise<RemoteFile[]> {
  const [name = "", commit = ""] = source.split("@");
  const kind = name.startsWith("datasets/") ? "" : "models/";
  const files: RemoteFile[] = [];
  let url: string | undefined = `${HUB}/api/${kind}${name}/tree/${commit}?recursive=true`;
  for (let pages = 0; url !== undefined; pages++) {
    if (pages === MAX_PAGES) throw new Unfit(`${name} has too many files`);
    const answer = await get({ url, signal });
    for (const { type, path, oid, size, lfs } of JSON.parse(await text(answer)) as HubEntry[]) {
      if (type !== "file") continue;
      const hex = lfs?.oid ?? oid;
      files.push({
        path: checked(path),
        url: `${HUB}/${name}/resolve/${commit}/${path.split("/").map(encodeURIComponent).join("/")}`,
        size,
        // For small files the hub has git's own hash.
        hash: lfs ? { kind: "sha256", hex } : { kind: "sha1", hex, head: `blob ${size}\0` },
        key: `${lfs ? "sha256" : "git"}:${hex}`,
      });
    }
    url = /<([^>]+)>\s*;\s*rel="next"/.exec(String(answer.headers.link))?.[1];
  }
  return files;
}

function checked(path: string): string {
  const problem = path === "" ? undefined : pathProblem(path);
  if (problem === undefined) return path;
  throw new Unfit(`the file ${JSON.stringify(nameOf(path))} cannot be in a folder: ${problem}`);
}
