import { DekuperError, environmentOf, isRemote, type RemoteInput, type TaskFile } from "@dekuper/protocol";

const HUB = /^hf:\/\/((?:datasets\/)?[\w.-]+(?:\/[\w.-]+)?)(?:@([\w./-]+))?$/;
const COMMIT = /^[0-9a-f]{40}$/;
const ASK_MS = 20_000;

/**
 * Resolves the inputs on the Internet to fixed versions: a branch becomes its newest commit. Throws
 * `INPUT_MISSING` if a repository on Hugging Face does not exist, or needs a `HF_TOKEN` that the task lacks. For buckets see `bucketInputsOf`,
 * and for git repositories `readInputs`.
 */
export function remoteInputsOf(
  file: TaskFile,
  env?: Readonly<Record<string, string | undefined>>,
  signal?: AbortSignal,
  request: typeof fetch = fetch,
): Promise<RemoteInput[]> {
  const named = (file.inputs ?? []).filter(
    ({ from }) => isRemote(from) && !/^(s3|run|git(\+\w+)?):/.test(from),
  );
  return Promise.all(
    named.map(async ({ from, to }) => {
      const [, repository = "", revision = "main"] = HUB.exec(from) ?? [];
      if (repository === "") return { from: withDigest(from), to: to || lastOf(new URL(from).pathname) };
      const token = environmentOf(file, env).HF_TOKEN;
      const isFixed = COMMIT.test(revision) && !token;
      const { commit, ...size } = isFixed
        ? { commit: revision }
        : await versionOf(repository, revision, token, signal, request);
      return { from: `hf://${repository}@${commit}`, to: to || lastOf(repository), ...size };
    }),
  );
}

/** A repository at a revision, as Hugging Face describes it. */
interface HubInfo {
  readonly sha?: string;
  readonly private?: boolean;
  readonly gated?: false | "auto" | "manual";
  readonly siblings?: readonly { readonly size?: number }[];
}

async function versionOf(
  repository: string,
  revision: string,
  token: string | undefined,
  signal: AbortSignal | undefined,
  request: typeof fetch,
): Promise<{ readonly commit: string; readonly privateBytes?: number }> {
  const kind = repository.startsWith("datasets/") ? "" : "models/";
  const url = `https://huggingface.co/api/${kind}${repository}/revision/${encodeURIComponent(revision)}${token ? "?blobs=true" : ""}`;
  const until = AbortSignal.any([AbortSignal.timeout(ASK_MS), ...(signal ? [signal] : [])]);
  const refuse = (why: string, cause?: unknown) =>
    new DekuperError("INPUT_MISSING", `inputs: hf://${repository}@${revision}: ${why}.`, {
      details: { field: "inputs", from: `hf://${repository}` },
      hint: "A private or gated one needs `env: [HF_TOKEN]` in the task file. The provider that you hire gets that token.",
      cause,
    });
  const headers = token ? { authorization: `Bearer ${token}` } : {};
  const answer = await request(url, { headers, signal: until }).catch((cause: unknown) => {
    signal?.throwIfAborted();
    throw refuse("Hugging Face does not answer", cause);
  });
  if (!answer.ok) throw refuse(`Hugging Face answers ${answer.status}: it does not exist, or is private`);
  const { sha: commit = "", siblings = [], ...access } = (await answer.json()) as HubInfo;
  if (!COMMIT.test(commit)) throw refuse("Hugging Face names no commit");
  if (!access.private && !access.gated) return { commit };
  if (!token) throw refuse("it is gated");
  return { commit, privateBytes: siblings.reduce((sum, { size = 0 }) => sum + size, 0) };
}

function withDigest(from: string): string {
  const url = URL.canParse(from) ? new URL(from) : undefined;
  if (url?.username || url?.password)
    throw new DekuperError(
      "TASK_FILE_INVALID",
      `inputs: got a password for ${url.host}, expected a public file: all providers that are asked read its address.`,
      {
        details: { field: "inputs" },
        hint: "The task itself can load what only you may see: see `network`.",
      },
    );
  if (/^https?:\/\/[^\s#]+#sha256=[0-9a-f]{64}$/.test(from)) return from;
  const expected = /^https?:/.test(from)
    ? `the file's digest at the end, #sha256=<64 hex>; \`curl -sL ${from.split("#")[0]} | sha256sum\` prints it`
    : "hf://ORG/NAME, hf://datasets/ORG/NAME, s3://BUCKET/FOLDER, run://RUN/FOLDER, git+https://HOST/REPOSITORY, or https://... with #sha256=<64 hex>";
  throw new DekuperError("TASK_FILE_INVALID", `inputs: got ${from}, expected ${expected}.`, {
    details: { field: "inputs", got: from, expected },
  });
}

const lastOf = (path: string): string => path.replace(/\/+$/, "").split("/").at(-1) || "download";
