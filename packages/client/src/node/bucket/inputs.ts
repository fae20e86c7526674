import { createHash } from "node:crypto";
import {
  DekuperError,
  type InputLinks,
  MAX_LINK_BYTES,
  pathProblem,
  type RemoteInput,
  type TaskFile,
  type WantedLinks,
} from "@dekuper/protocol";
import { Bucket, encodeKey, parseBucketAddress } from "./bucket.ts";
import type { BucketFile } from "./listing.ts";
import type { Env } from "./login.ts";

export type SignLinks = (wanted: WantedLinks) => Promise<InputLinks>;

/** Inputs from buckets of the consumer's. */
export interface BucketInputs {
  readonly inputs: readonly RemoteInput[];
  /** Makes links to as many files as fit into one request. They expire within an hour. */
  readonly sign: SignLinks;
}

/** Maximum number of files of an input. Providers have the same limit. */
const MOST_FILES = 200_000;
/** Bytes of a link in a request, besides its path and ETag. */
const LINK_BYTES = 150;

/**
 * Lists the buckets' folders that a task file names as inputs, such as `s3://bucket/data`. The login stays here: providers get links.
 * Undefined: there are none. Throws `INPUT_MISSING` for an empty one.
 */
export async function bucketInputsOf(
  file: TaskFile,
  env?: Env,
  signal?: AbortSignal,
): Promise<BucketInputs | undefined> {
  const named = (file.inputs ?? []).filter(({ from }) => from.startsWith("s3://"));
  if (named.length === 0) return undefined;
  const found = await Promise.all(named.map(({ from, to }) => findInput(from, to, env, signal)));
  return {
    inputs: found.map(({ input }) => input),
    sign: async (wanted) => {
      const source = found.find(({ input }) => input.from === wanted.from);
      if (source === undefined)
        throw new DekuperError(
          "MESSAGE_INVALID",
          `The provider wants links to ${wanted.from}, which is no input.`,
        );
      return source.sign(wanted);
    },
  };
}

interface FoundInput {
  readonly input: RemoteInput;
  readonly sign: SignLinks;
}

async function findInput(
  address: string,
  to: string | undefined,
  env: Env | undefined,
  signal: AbortSignal | undefined,
): Promise<FoundInput> {
  const { name, path } = parseBucketAddress(address.replace(/\/+$/, ""), "inputs");
  const bucket = await Bucket.open(name, env, signal);
  const folder = path === "" ? "" : `${path}/`;
  let files = await bucket.list(folder, MOST_FILES + 1);
  // The list is sorted, so an exact match comes first.
  if (files.length === 0) files = (await bucket.list(path, 1)).filter(({ key }) => key === path);
  if (files.length === 0)
    throw new DekuperError("INPUT_MISSING", `inputs: there is nothing at ${address}.`, {
      details: { field: "inputs", from: address },
      hint: `\`aws s3 ls ${address}\` shows what there is.`,
    });
  if (files.length > MOST_FILES)
    throw new DekuperError("INPUT_MISSING", `inputs: ${address} has more than ${MOST_FILES} files.`, {
      details: { field: "inputs", from: address },
      hint: "Pack them into archives.",
    });
  for (const { key } of files) {
    const problem = key === path ? undefined : pathProblem(key.slice(folder.length));
    if (problem === undefined) continue;
    throw new DekuperError("PATH_INVALID", `inputs: s3://${name}/${key} cannot be a file: ${problem}.`, {
      details: { field: "inputs", path: key },
      hint: "Copy it to another name, or name another folder.",
    });
  }
  const listing = files.map(({ key, size, etag }) => [key, size, etag]);
  const digest = createHash("sha256").update(JSON.stringify(listing)).digest("hex");
  const base = path === "" ? bucket.addressOf("").replace(/\/$/, "") : bucket.addressOf(path);
  const from = `${base}#listing=${digest}`;
  return {
    input: { from, to: to || path.split("/").at(-1) || name },
    sign: async ({ first }) => {
      const page = fitting(files.slice(first));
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

/** Returns the first files, as many as have room for their links in one request. */
function fitting(files: readonly BucketFile[]): readonly BucketFile[] {
  let room = MAX_LINK_BYTES;
  const end = files.findIndex(({ key, etag }) => {
    room -= LINK_BYTES + encodeKey(key).length + etag.length;
    return room < 0;
  });
  return end < 0 ? files : files.slice(0, Math.max(1, end));
}
