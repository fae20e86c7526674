import { DekuperError, environmentOf, type Selection, selectedPath } from "@dekuper/protocol";
import { inTaskFile, msg, subject } from "@dekuper/protocol/internal";
import { downloadNameOf, type PinnedInput, type ProviderFetchedSource } from "./source.ts";
import { invalidInputUrlError } from "./web.ts";

/** Matches Hugging Face's URL syntax, `hf://[TYPE/]ID[@REVISION][/PATH]`. */
const HUB_URL =
  /^hf:\/\/(?:models\/|(datasets\/))?([\w.-]+(?:\/[\w.-]+|(?=@|\/*$)))(?:@(refs\/(?:convert|pr)\/[\w.-]+|[\w.%~+-]+))?(?:\/(.*?)\/*)?$/;
/** Matches the rest of a path, starting at the first segment that contains a wildcard. */
const GLOB_SUFFIX = /(^|\/)[^/]*[*?].*/;
const COMMIT = /^[0-9a-f]{40}$/;
const REQUEST_TIMEOUT_MS = 20_000;
const MAX_LISTED_FILES = 50_000;
const TOKEN_HINT = msg`A private or gated one needs \`env: [HF_TOKEN]\` ${inTaskFile("in the task file")}. The run's provider gets that token.`;

/**
 * Inputs from a Hugging Face repository. A branch is pinned to its latest commit. Throws `INPUT_MISSING` if the repository
 * does not exist, or needs an `HF_TOKEN` that the task does not have.
 */
export const hubSource: ProviderFetchedSource = {
  pattern: HUB_URL,
  usage: "hf://ORG/NAME, hf://datasets/ORG/NAME",
  suffix: /@(refs\/\w+\/)?[^/]*|\/[^/]*[*?].*/g,
  pin: async ({ from, to, include, exclude }, { file, env, signal, request = fetch }) => {
    if (/^hf:\/\/(buckets|spaces)\//.test(from))
      throw invalidInputUrlError(from, "a model or a data set, not a bucket or a Space");
    const [, kind = "", id = "", written = "main", rest = ""] = HUB_URL.exec(from) ?? [];
    const repository = kind + id;
    const path = rest.replace(GLOB_SUFFIX, "");
    const patterns =
      rest === path ? include : [rest.slice(path.length).replace(/^\//, ""), ...(include ?? [])];
    const isPart = path !== "" || (patterns ?? exclude) !== undefined;
    const select = isPart
      ? { path, ...(patterns && { include: patterns }), ...(exclude && { exclude }) }
      : undefined;
    const revision = written === "~parquet" ? "refs/convert/parquet" : written.replaceAll(/%2F/gi, "/");
    const token = environmentOf(file, env).HF_TOKEN;
    const pinned = async (revision: string, select?: Selection): Promise<PinnedInput> => {
      const isFixed = COMMIT.test(revision) && !token && select === undefined;
      const { commit, ...size } = isFixed
        ? { commit: revision }
        : await resolveRevision({ repository, revision, select }, token, signal, request);
      const place = to || downloadNameOf(select?.path || repository);
      return {
        remote: { from: `hf://${repository}@${commit}`, to: place, ...(select && { select }), ...size },
      };
    };
    // A branch name can contain slashes, so what looks like a path may be part of the revision.
    const mayBeBranch = from.includes("@") && /^[\w./-]+$/.test(rest) && (include ?? exclude) === undefined;
    if (!mayBeBranch || COMMIT.test(revision)) return pinned(revision, select);
    return pinned(`${revision}/${rest}`).catch(() => pinned(revision, select));
  },
};

/** A repository at a revision, as Hugging Face describes it. */
interface HubInfo {
  readonly sha?: string;
  readonly private?: boolean;
  readonly gated?: false | "auto" | "manual";
  readonly siblings?: readonly { readonly rfilename?: string; readonly size?: number }[];
}

async function resolveRevision(
  { repository, revision, select }: { repository: string; revision: string; select: Selection | undefined },
  token: string | undefined,
  signal: AbortSignal | undefined,
  request: typeof fetch,
): Promise<{ readonly commit: string; readonly privateBytes?: number }> {
  const kind = repository.startsWith("datasets/") ? "" : "models/";
  const url = `https://huggingface.co/api/${kind}${repository}/revision/${encodeURIComponent(revision)}${token ? "?blobs=true" : ""}`;
  const until = AbortSignal.any([AbortSignal.timeout(REQUEST_TIMEOUT_MS), ...(signal ? [signal] : [])]);
  const refuse = (why: string, cause?: unknown, hint = TOKEN_HINT) =>
    new DekuperError("INPUT_MISSING", msg`${subject("inputs")}hf://${repository}@${revision}: ${why}.`, {
      details: { field: "inputs", from: `hf://${repository}` },
      hint,
      cause,
    });
  const headers = token ? { authorization: `Bearer ${token}` } : {};
  const answer = await request(url, { headers, signal: until }).catch((cause: unknown) => {
    signal?.throwIfAborted();
    throw refuse("Hugging Face does not answer", cause);
  });
  if (answer.status === 429 || answer.status >= 500)
    throw refuse(`Hugging Face is busy, and answers ${answer.status}: try again later`);
  if (!answer.ok) throw refuse(`Hugging Face answers ${answer.status}: it does not exist, or is private`);
  const { sha: commit = "", siblings = [], ...access } = (await answer.json()) as HubInfo;
  if (!COMMIT.test(commit)) throw refuse("Hugging Face names no commit");
  const files = siblings.filter(
    ({ rfilename = "" }) => select === undefined || selectedPath(rfilename, select) !== undefined,
  );
  // The Hub truncates the file list of a very large repository.
  if (select !== undefined && files.length === 0 && siblings.length < MAX_LISTED_FILES)
    throw refuse(
      `it has no file at ${[select.path, select.include?.join(" or ")].filter(Boolean).join("/") || "all"}${select.exclude ? " beside those of exclude" : ""}`,
      undefined,
      `https://huggingface.co/${repository}/tree/${revision} shows what it has.`,
    );
  if (!access.private && !access.gated) return { commit };
  if (!token) throw refuse("it is gated");
  // Anyone can read a gated repository's metadata, so access needs a separate check.
  const check = access.gated
    ? await request(`https://huggingface.co/api/${kind}${repository}/auth-check`, {
        headers,
        signal: until,
      }).catch(() => undefined)
    : undefined;
  if (check?.status === 401 || check?.status === 403)
    throw refuse(
      `it is gated, and your HF_TOKEN has no access yet: ask for it at https://huggingface.co/${repository}`,
    );
  return { commit, privateBytes: files.reduce((sum, { size = 0 }) => sum + size, 0) };
}
