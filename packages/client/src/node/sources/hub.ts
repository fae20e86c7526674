import { DekuperError, environmentOf } from "@dekuper/protocol";
import { type FetchedSource, lastNameOf } from "./source.ts";

const HUB = /^hf:\/\/((?:datasets\/)?[\w.-]+(?:\/[\w.-]+)?)(?:@([\w./-]+))?$/;
const COMMIT = /^[0-9a-f]{40}$/;
const ASK_MS = 20_000;

/**
 * A repository of Hugging Face. A branch becomes its newest commit. Throws `INPUT_MISSING` if the repository does not exist, or
 * needs a `HF_TOKEN` that the task lacks.
 */
export const hubSource: FetchedSource = {
  pattern: HUB,
  usage: "hf://ORG/NAME, hf://datasets/ORG/NAME",
  suffix: /@.*/,
  pin: async ({ from, to }, { file, env, signal, request = fetch }) => {
    const [, repository = "", revision = "main"] = HUB.exec(from) ?? [];
    const token = environmentOf(file, env).HF_TOKEN;
    const isFixed = COMMIT.test(revision) && !token;
    const { commit, ...size } = isFixed
      ? { commit: revision }
      : await versionOf(repository, revision, token, signal, request);
    return { remote: { from: `hf://${repository}@${commit}`, to: to || lastNameOf(repository), ...size } };
  },
};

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
  if (answer.status === 429 || answer.status >= 500)
    throw refuse(`Hugging Face is busy, and answers ${answer.status}: try again later`);
  if (!answer.ok) throw refuse(`Hugging Face answers ${answer.status}: it does not exist, or is private`);
  const { sha: commit = "", siblings = [], ...access } = (await answer.json()) as HubInfo;
  if (!COMMIT.test(commit)) throw refuse("Hugging Face names no commit");
  if (!access.private && !access.gated) return { commit };
  if (!token) throw refuse("it is gated");
  // The hub describes a gated repository to everybody.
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
  return { commit, privateBytes: siblings.reduce((sum, { size = 0 }) => sum + size, 0) };
}
