import {
  DekuperError,
  environmentOf,
  HUGGING_FACE_URL,
  isDekuperError,
  MAX_HUB_UPLOAD_BYTES,
  type Message,
  msg,
  type Selection,
  selectedPath,
  subject,
} from "@dekuper/protocol";
import { describeHubRefusal, type HubLogin, HubReader } from "./hub-files.ts";
import { LOGIN_HINT, SEND_TOKEN_HINT } from "./hub-token.ts";
import {
  downloadNameOf,
  type PinnedInput,
  type ProviderFetchedSource,
  type SourceContext,
} from "./source.ts";
import { invalidInputUrlError } from "./web.ts";

/** Matches Hugging Face's URL syntax, `hf://[TYPE/]ID[@REVISION][/PATH]`. */
const HUB_URL =
  /^hf:\/\/(?:models\/|(datasets\/))?([\w.-]+(?:\/[\w.-]+|(?=@|\/*$)))(?:@(refs\/(?:convert|pr)\/[\w.-]+|[\w.%~+-]+))?(?:\/(.*?)\/*)?$/;
/** Matches the rest of a path, starting at the first segment that contains a wildcard. */
const GLOB_SUFFIX = /(^|\/)[^/]*[*?].*/;
const COMMIT = /^[0-9a-f]{40}$/;
const REQUEST_TIMEOUT_MS = 20_000;
const MAX_LISTED_FILES = 50_000;
/** Uploads of small files are slow. If they are larger than this, a provider that has the token anyway downloads them itself. */
const MAX_OPTIONAL_UPLOAD_BYTES = 256 * 2 ** 20;

/**
 * Inputs from a Hugging Face repository. A branch is pinned to its latest commit. Throws `INPUT_MISSING` if the repository
 * does not exist, or needs a token that neither the task nor this machine has.
 */
export const hubSource: ProviderFetchedSource = {
  pattern: HUB_URL,
  usage: "hf://ORG/NAME, hf://datasets/ORG/NAME",
  suffix: /@(refs\/\w+\/)?[^/]*|\/[^/]*[*?].*/g,
  pin: async ({ from, to, include, exclude }, context) => {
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
    const pinned = async (revision: string, select?: Selection): Promise<PinnedInput> => {
      const { commit, hubLogin, fileSizes, ...size } = await pinRevision(
        { repository, revision, select },
        context,
      );
      const place = to || downloadNameOf(select?.path || repository);
      return {
        remote: { from: `hf://${repository}@${commit}`, to: place, ...(select && { select }), ...size },
        fileSizes,
        hubLogin,
      };
    };
    // A branch name can contain slashes, so what looks like a path may be part of the revision.
    const mayBeBranch = from.includes("@") && /^[\w./-]+$/.test(rest) && (include ?? exclude) === undefined;
    if (!mayBeBranch || COMMIT.test(revision)) return pinned(revision, select);
    return pinned(`${revision}/${rest}`).catch(() => pinned(revision, select));
  },
};

/** Returns the address of the repository that an input comes from. Undefined if that is not on Hugging Face. */
export function hubAddressOf(from: string): string | undefined {
  const [, kind = "", id] = HUB_URL.exec(from) ?? [];
  return id && `hf://${kind}${id}`;
}

interface WantedRevision {
  readonly repository: string;
  readonly revision: string;
  readonly select: Selection | undefined;
}

interface PinnedRevision {
  readonly commit: string;
  readonly privateBytes?: number;
  readonly fileSizes?: readonly number[] | undefined;
  readonly hubLogin?: HubLogin;
}

/** Finds the commit, and the way in which a provider gets a private repository. */
async function pinRevision(wanted: WantedRevision, context: SourceContext): Promise<PinnedRevision> {
  const { file, env, signal } = context;
  const machine = await context.hubLogin?.();
  const listed = environmentOf(file, env).HF_TOKEN?.trim() ?? "";
  const sent = file.sendHubToken === false ? "" : listed;
  // The endpoint is never the task's, or a stranger's task file could say where this machine's token goes.
  const login = {
    endpoint: machine?.endpoint ?? HUGGING_FACE_URL,
    token: machine ? listed || machine.token : sent,
  };
  const isCommit = COMMIT.test(wanted.revision) && !sent;
  const isFixed = isCommit && wanted.select === undefined;
  const ask = (token: string) => resolveRevision(wanted, { ...login, token }, context);
  if (isFixed && !login.token) {
    // The provider needs only the commit, so the task also works if the Hub does not tell this machine the sizes.
    const sized = mayHaveLargeInputs(file) ? await ask("").catch(() => undefined) : undefined;
    signal?.throwIfAborted();
    return { commit: wanted.revision, fileSizes: sized?.fileSizes };
  }
  let found: ResolvedRevision;
  try {
    // A login is used only if it is needed, because the Hub refuses an expired one even for a public repository.
    found = await ask(sent).catch(async (error: unknown) => {
      if (sent || !login.token || isTemporary(error)) throw error;
      await context.beforeLogin?.(`hf://${wanted.repository}`);
      return ask(login.token);
    });
  } catch (error) {
    signal?.throwIfAborted();
    // A browser may be unable to read a mirror that serves the provider, which then checks the selection itself.
    if ((machine === undefined ? isCommit : isFixed) && isTemporary(error))
      return { commit: wanted.revision };
    // No other hub is asked. It would get this one's token, and the name may belong to a stranger there.
    throw error;
  }
  const { files, ...pinned } = found;
  if (pinned.privateBytes === undefined || machine === undefined) return pinned;
  if (sent && sizeOf(files.filter(({ lfs }) => !lfs)) > MAX_OPTIONAL_UPLOAD_BYTES) return pinned;
  const { rfilename: path, size = 0 } = files.find(({ size = 0 }) => size > MAX_HUB_UPLOAD_BYTES) ?? {};
  const from = `hf://${wanted.repository}@${pinned.commit}`;
  try {
    // Some mirrors serve large files themselves, which the plan should know.
    if (path !== undefined)
      await new HubReader({ from }, login, { ...context, retryDelays: [] }).open({ path, size });
  } catch (error) {
    signal?.throwIfAborted();
    if (!isTemporary(error)) return sent ? pinned : Promise.reject(error);
  }
  return { ...pinned, hubLogin: login };
}

/** Without GPUs or `storage`, a worker's disk is too small for the size of its inputs to affect an offer. */
const mayHaveLargeInputs = ({ resources }: Partial<SourceContext["file"]>): boolean =>
  Boolean(resources?.gpu || resources?.storage);

const isTemporary = (error: unknown): boolean => !isDekuperError(error) || error.retryable;
const sizeOf = (files: readonly HubSibling[]): number => files.reduce((sum, { size = 0 }) => sum + size, 0);

interface HubSibling {
  readonly rfilename?: string;
  readonly size?: number;
  readonly lfs?: unknown;
}

/** A repository at a revision, as Hugging Face describes it. */
interface HubInfo {
  readonly sha?: string;
  readonly private?: boolean;
  readonly gated?: false | "auto" | "manual";
  readonly siblings?: readonly HubSibling[];
}

interface ResolvedRevision extends Pick<PinnedRevision, "commit" | "privateBytes" | "fileSizes"> {
  readonly files: readonly HubSibling[];
}

/** `fetch` follows these requests' redirects, also in a browser, and drops the token at one that leaves the origin. */
async function resolveRevision(
  { repository, revision, select }: WantedRevision,
  { endpoint, token }: HubLogin,
  { file, signal, hubLogin, request = fetch }: SourceContext,
): Promise<ResolvedRevision> {
  const kind = repository.startsWith("datasets/") ? "" : "models/";
  const url = `${endpoint}/api/${kind}${repository}/revision/${encodeURIComponent(revision)}`;
  const until = (): AbortSignal =>
    AbortSignal.any([AbortSignal.timeout(REQUEST_TIMEOUT_MS), ...(signal ? [signal] : [])]);
  const tokenHint = hubLogin
    ? LOGIN_HINT
    : msg`A browser cannot make links to a private or gated repository; \`dekuper run\` can. ${SEND_TOKEN_HINT}`;
  const refuse = (why: string, more?: { cause?: unknown; hint?: Message; retryable?: boolean }) =>
    new DekuperError("INPUT_MISSING", msg`${subject("inputs")}hf://${repository}@${revision}: ${why}.`, {
      details: { field: "inputs", from: `hf://${repository}` },
      hint: tokenHint,
      ...more,
    });
  const later = { hint: "Check your connection, and HF_ENDPOINT if you have set it.", retryable: true };
  if (!/^https?:\/\/[^\s@?#]+$/.test(endpoint))
    throw refuse("HF_ENDPOINT is not valid", {
      hint: "Set it to an address without a password, such as https://hub.example.org.",
    });
  // `fetch` would quote the token in its error.
  if (/[^ -~]/.test(token)) throw refuse("your token has characters that no token has");
  const headers = token ? { authorization: `Bearer ${token}` } : {};
  const describe = async (): Promise<Response> => {
    const withSizes = (): Promise<Response> => request(`${url}?blobs=true`, { headers, signal: until() });
    if (token) return withSizes();
    // The sizes of a public repository are optional, and those of a very large one may take too long.
    const sized = mayHaveLargeInputs(file) ? await withSizes().catch(() => undefined) : undefined;
    return sized?.ok || sized?.status === 401 ? sized : request(url, { headers, signal: until() });
  };
  const answer = await describe().catch((cause: unknown) => {
    signal?.throwIfAborted();
    throw refuse("Hugging Face does not answer", { ...later, cause });
  });
  if (answer.status === 429 || answer.status >= 500)
    throw refuse(`Hugging Face is busy, and answers ${answer.status}: try again later`, later);
  if (!answer.ok) throw refuse(describeHubRefusal(answer));
  const info = (await answer.json().catch((cause: unknown) => {
    signal?.throwIfAborted();
    throw refuse("Hugging Face's answer is cut short or not JSON, like a proxy's login page", {
      ...later,
      cause,
    });
  })) as HubInfo | null;
  const { sha: commit = "", siblings = [], ...access } = info ?? {};
  if (!COMMIT.test(commit)) throw refuse("Hugging Face names no commit");
  const files = siblings.filter(
    ({ rfilename = "" }) => select === undefined || selectedPath(rfilename, select) !== undefined,
  );
  // The Hub truncates the file list of a very large repository.
  if (select !== undefined && files.length === 0 && siblings.length < MAX_LISTED_FILES)
    throw refuse(
      `it has no file at ${[select.path, select.include?.join(" or ")].filter(Boolean).join("/") || "all"}${select.exclude ? " beside those of exclude" : ""}`,
      { hint: `${endpoint}/${repository}/tree/${revision} shows what it has.` },
    );
  const isListed = siblings.length > 0 && siblings.length < MAX_LISTED_FILES;
  const fileSizes = isListed ? files.map(({ size = 0 }) => size) : undefined;
  if (!access.private && !access.gated) return { commit, files, fileSizes };
  if (!token) throw refuse("it is gated");
  // Anyone can read a gated repository's metadata, so access needs a separate check.
  const check = access.gated
    ? await request(`${endpoint}/api/${kind}${repository}/auth-check`, {
        headers,
        signal: until(),
      }).catch(() => undefined)
    : undefined;
  if (check?.status === 401 || check?.status === 403)
    throw refuse(`it is gated, and your HF_TOKEN has no access yet: ask for it at ${endpoint}/${repository}`);
  return { commit, files, fileSizes, privateBytes: sizeOf(files) };
}
