import { pathToFileURL } from "node:url";
import { DekuperError, invalidFieldError } from "@dekuper/protocol";
import type { Env } from "./bucket/address.ts";
import { readHubLogin } from "./hub-login.ts";
import type { CopyResultOptions } from "./result-files.ts";

/** Time limit for checking a Hugging Face repository, in milliseconds. */
const CHECK_TIMEOUT_MS = 20_000;

/** A folder in a Hugging Face repository. */
interface HubLocation {
  readonly repo: { readonly type: "model" | "dataset"; readonly name: string };
  readonly path: string;
}

/** Parses `hf://org/name/folder` or `hf://datasets/org/name/folder`. Throws `TASK_FILE_INVALID`. */
function parseHubAddress(address: string): HubLocation {
  const [, kind, name, path = ""] = /^hf:\/\/(datasets\/)?([\w.-]+\/[\w.-]+)(?:\/(.*))?$/.exec(address) ?? [];
  if (name !== undefined) return { repo: { type: kind ? "dataset" : "model", name }, path };
  throw invalidFieldError("output.to", address, "hf://ORG/NAME or hf://datasets/ORG/NAME");
}

interface HubLogin {
  readonly accessToken: string;
  readonly hubUrl: string;
}

/** Returns the Hugging Face endpoint and token that other tools on this machine use. Throws `LOGIN_MISSING`. */
async function loginOf(env: Env = process.env): Promise<HubLogin> {
  const { token: accessToken, endpoint: hubUrl } = await readHubLogin(env);
  if (accessToken !== "") return { accessToken, hubUrl };
  throw new DekuperError("LOGIN_MISSING", "There is no login for Hugging Face on this machine.", {
    hint: "Run `hf auth login`, or set HF_TOKEN. The token must be allowed to write.",
  });
}

/** Checks before anything is paid that a repository exists, and that the login may write to it. Throws `BUCKET_REFUSED`. */
export async function checkHubTarget(address: string, env?: Env, signal?: AbortSignal): Promise<void> {
  const { repo } = parseHubAddress(address);
  const login = await loginOf(env);
  const { checkRepoAccess } = await import("@huggingface/hub");
  const until = AbortSignal.any([AbortSignal.timeout(CHECK_TIMEOUT_MS), ...(signal ? [signal] : [])]);
  const request: typeof fetch = (url, options) => fetch(url, { ...options, signal: until });
  await checkRepoAccess({ repo, ...login, fetch: request }).catch((error: unknown) => {
    signal?.throwIfAborted();
    throw hubRefusedError(address, error, "Create the repository first: `hf repos create ORG/NAME`.");
  });
  const headers = { authorization: `Bearer ${login.accessToken}` };
  const check = await request(`${login.hubUrl}/api/${repo.type}s/${repo.name}/auth-check/write`, {
    headers,
  }).catch(() => undefined);
  await check?.body?.cancel();
  // Ignore other statuses, which come from mirrors that lack this endpoint.
  if (check?.status === 401 || check?.status === 403)
    throw hubRefusedError(
      address,
      new Error("your token may not write to it"),
      "Use a token with the right to write. HF_TOKEN wins over `hf auth login`.",
    );
}

/**
 * Makes sure that a repository exists, and that it is private unless `isPublic` allows otherwise. Returns true if it was
 * missing. With `isDryRun`, it stays so. Throws `LOGIN_MISSING` or `BUCKET_REFUSED`.
 */
export async function ensureHubRepository(
  address: string,
  options: Pick<CopyResultOptions, "env" | "signal"> & {
    readonly isPublic: boolean;
    readonly isDryRun?: boolean;
  },
): Promise<boolean> {
  const { isPublic, isDryRun, env, signal } = options;
  const { repo } = parseHubAddress(address);
  const login = await loginOf(env);
  const { createRepo, repoExists } = await import("@huggingface/hub");
  const until = AbortSignal.any([AbortSignal.timeout(CHECK_TIMEOUT_MS), ...(signal ? [signal] : [])]);
  const access = {
    repo,
    ...login,
    fetch: ((url, init) => fetch(url, { ...init, signal: until })) as typeof fetch,
  };
  try {
    if (!(await repoExists(access))) {
      if (!isDryRun) await createRepo({ ...access, visibility: isPublic ? "public" : "private" });
      return true;
    }
  } catch (error) {
    signal?.throwIfAborted();
    throw hubRefusedError(
      address,
      error,
      "Check its name, and that your token may create repositories there.",
    );
  }
  if (isPublic || !(await isHubPublic(address, env, signal))) return false;
  throw hubRefusedError(
    address,
    new Error("the repository is public, and a model can reveal the data on which it was trained"),
    "Name a new or a private repository, or add --public.",
  );
}

/** Uploads the files of a result as one commit, with the user's own token. Throws `BUCKET_REFUSED`. */
export async function copyToHub(options: CopyResultOptions): Promise<void> {
  const { files, to, env, signal } = options;
  const { repo, path } = parseHubAddress(to);
  const login = await loginOf(env);
  const { uploadFiles } = await import("@huggingface/hub");
  const entries = files.map((file) => ({
    path: [path, ...file.path].filter(Boolean).join("/"),
    content: pathToFileURL(file.absolute),
  }));
  const commitTitle = `Result of ${path.split("/").at(-1) || "a run"}`;
  await uploadFiles({
    repo,
    files: entries,
    commitTitle,
    ...login,
    ...(signal && { abortSignal: signal }),
  }).catch((error: unknown) => {
    signal?.throwIfAborted();
    throw hubRefusedError(to, error, "The token needs the right to write to the repository.");
  });
}

/** Tells whether a repository is public. A gated one is, because strangers can get access. Throws `BUCKET_REFUSED`. */
export async function isHubPublic(address: string, env?: Env, signal?: AbortSignal): Promise<boolean> {
  const { repo } = parseHubAddress(address);
  const login = await loginOf(env);
  try {
    const answer = await fetch(`${login.hubUrl}/api/${repo.type}s/${repo.name}`, {
      headers: { authorization: `Bearer ${login.accessToken}` },
      signal: AbortSignal.any([AbortSignal.timeout(CHECK_TIMEOUT_MS), ...(signal ? [signal] : [])]),
    });
    if (!answer.ok) throw new Error(`Hugging Face answers ${answer.status}`);
    return ((await answer.json()) as { readonly private?: unknown }).private !== true;
  } catch (error) {
    signal?.throwIfAborted();
    throw hubRefusedError(address, error, "Check that the repository exists and that the token may read it.");
  }
}

const hubRefusedError = (address: string, cause: unknown, hint: string) =>
  new DekuperError("BUCKET_REFUSED", `${address}: ${(cause as Error).message.replace(/\.$/, "")}.`, {
    details: { address },
    hint,
    cause,
  });
