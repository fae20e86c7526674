import { createHash } from "node:crypto";
import { DekuperError, MAX_LINK_BYTES, msg, pathProblem, subject } from "@dekuper/protocol";
import type { PinnedInput, TaskFileInput } from "../../task/sources/source.ts";
import { encodeKey } from "./address.ts";
import type { Bucket } from "./bucket.ts";
import type { BucketFile } from "./listing.ts";

/** An object store that can list files and presign URLs for them. */
export type PresigningStore = Pick<Bucket, "list" | "addressOf" | "linksTo">;

/** Maximum number of files of an input. Providers have the same limit. */
const MAX_FILES = 200_000;
/** The bytes that one presigned URL adds to a request, not counting its path and ETag. */
const URL_OVERHEAD_BYTES = 150;

/**
 * Lists the folder or file at `path` in the bucket `name`, and pins the input to the digest of that listing. Throws
 * `INPUT_MISSING` if nothing is there. `lister` is the command that the error's hint suggests, such as `aws s3 ls`.
 */
export async function pinBucketInput(
  { from: address, to }: TaskFileInput,
  bucket: PresigningStore,
  { name, path, lister }: { readonly name: string; readonly path: string; readonly lister: string },
): Promise<PinnedInput> {
  const folder = path === "" ? "" : `${path}/`;
  let files = await bucket.list(folder, MAX_FILES + 1);
  // The list is sorted, so an exact match comes first.
  if (files.length === 0) files = (await bucket.list(path, 1)).filter(({ key }) => key === path);
  if (files.length === 0)
    throw new DekuperError("INPUT_MISSING", msg`${subject("inputs")}there is nothing at ${address}.`, {
      details: { field: "inputs", from: address },
      hint: `\`${lister} ${address}\` shows what there is.`,
    });
  if (files.length > MAX_FILES)
    throw new DekuperError(
      "INPUT_MISSING",
      msg`${subject("inputs")}${address} has more than ${MAX_FILES} files.`,
      {
        details: { field: "inputs", from: address },
        hint: "Pack them into archives.",
      },
    );
  for (const { key } of files) {
    const problem = key === path ? undefined : pathProblem(key.slice(folder.length));
    if (problem === undefined) continue;
    const [scheme] = address.split(":");
    throw new DekuperError(
      "PATH_INVALID",
      msg`${subject("inputs")}${scheme}://${name}/${key} cannot be a file: ${problem}.`,
      {
        details: { field: "inputs", path: key },
        hint: "Copy it to another name, or name another folder.",
      },
    );
  }
  const listing = files.map(({ key, size, etag }) => [key, size, etag]);
  const digest = createHash("sha256").update(JSON.stringify(listing)).digest("hex");
  const base = path === "" ? bucket.addressOf("").replace(/\/$/, "") : bucket.addressOf(path);
  const from = `${base}#listing=${digest}`;
  return {
    remote: { from, to: to || path.split("/").at(-1) || name },
    fileSizes: files.map(({ size }) => size),
    sign: async ({ first }) => {
      const page = filesForOneRequest(files.slice(first));
      const { query, signatures } = await bucket.linksTo(page.map(({ key }) => key));
      const links = page.map(({ key, size, etag }, index) => ({
        path: key === path ? "" : `/${encodeKey(key.slice(folder.length))}`,
        size,
        etag,
        signature: signatures[index] ?? "",
      }));
      return { from, first, total: files.length, query, files: links };
    },
  };
}

/** Returns as many of the leading files as fit into one request with their presigned URLs. */
function filesForOneRequest(files: readonly BucketFile[]): readonly BucketFile[] {
  let room = MAX_LINK_BYTES;
  const end = files.findIndex(({ key, etag }) => {
    room -= URL_OVERHEAD_BYTES + encodeKey(key).length + etag.length;
    return room < 0;
  });
  return end < 0 ? files : files.slice(0, Math.max(1, end));
}
