import { DekuperError, isRemote, needsLinks, needsToken, type RemoteInput } from "@dekuper/protocol";
import type { HubLogin } from "./hub-files.ts";
import type { RunInputs } from "./run-inputs.ts";
import { largestShareOf, splitWorkerCount } from "./shares.ts";
import type { InputSource, PinnedInput, PresignUrls, SourceContext, TaskFileInput } from "./source.ts";
import { invalidInputUrlError } from "./web.ts";

/** The inputs of a task that the provider downloads itself. */
export interface FetchedInputs {
  readonly remoteInputs: readonly RemoteInput[];
  /** @internal How many bytes of each remote input one worker gets, where that is known. */
  readonly remoteBytes?: readonly (number | undefined)[];
  readonly runInputs: RunInputs;
  /** Creates presigned URLs. Undefined if no input needs them. */
  readonly signInputs: PresignUrls | undefined;
  /** @internal The login that makes links to the private Hugging Face inputs, if that works for all of them. */
  readonly hubLogin?: HubLogin | undefined;
}

/**
 * Pins each input that the provider downloads to a fixed version. Throws `TASK_FILE_INVALID` for a URL that no source
 * recognizes, and passes on errors from the sources.
 */
export async function pinInputs(
  sources: readonly InputSource[],
  context: SourceContext,
): Promise<FetchedInputs> {
  const written = (context.file.inputs ?? []).filter(({ from }) => isRemote(from));
  const pinned = (await Promise.all(written.map((input) => pin(sources, input, context)))).flat();
  // Inputs that need presigned URLs come last. The order is part of the spec, which is used to recognize earlier runs.
  const remote = pinned
    .filter((input) => "remote" in input)
    .sort((one, other) => Number(needsLinks(one.remote)) - Number(needsLinks(other.remote)));
  const earlier = pinned.flatMap((input) => ("earlier" in input ? input.earlier : []));
  const signInputs: PresignUrls = async (wanted) => {
    const sign = remote.find((input) => input.remote.from === wanted.from)?.sign;
    if (sign !== undefined) return sign(wanted);
    throw new DekuperError(
      "MESSAGE_INVALID",
      `The provider wants links to ${wanted.from}, which is no input.`,
    );
  };
  const logins = remote.filter((input) => needsToken(input.remote)).map(({ hubLogin }) => hubLogin);
  return {
    remoteInputs: remote.map((input) => input.remote),
    remoteBytes: remote.map(({ workerBytes }) => workerBytes),
    runInputs: {
      inputs: earlier.flatMap(({ inputs }) => inputs),
      pinned: earlier.flatMap(({ pinned = [] }) => pinned),
      parts: earlier.flatMap(({ parts }) => parts),
      size: earlier.reduce((sum, { size }) => sum + size, 0),
    },
    signInputs: remote.some(({ sign }) => sign !== undefined) ? signInputs : undefined,
    hubLogin: logins.includes(undefined) ? undefined : logins[0],
  };
}

type SizedInput = PinnedInput & { readonly workerBytes?: number | undefined };

async function pin(
  sources: readonly InputSource[],
  input: TaskFileInput,
  context: SourceContext,
): Promise<SizedInput[]> {
  const source = sources.find(({ pattern }) => pattern.test(input.from));
  if (source !== undefined)
    return "pin" in source ? [withShares(await source.pin(input, context), input, context)] : [];
  const usages = sources.map(({ usage }) => usage);
  throw invalidInputUrlError(input.from, new Intl.ListFormat("en", { type: "disjunction" }).format(usages));
}

function withShares(
  pinned: PinnedInput,
  { from, split }: TaskFileInput,
  { file }: SourceContext,
): SizedInput {
  if (!("remote" in pinned)) return pinned;
  const { remote, fileSizes } = pinned;
  const workers = split ? splitWorkerCount(file) : 1;
  if (workers === 1) return { ...pinned, workerBytes: fileSizes?.reduce((sum, size) => sum + size, 0) };
  return {
    ...pinned,
    remote: { ...remote, split: workers },
    workerBytes: fileSizes && largestShareOf(from, fileSizes, workers),
  };
}
