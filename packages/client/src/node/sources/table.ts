import { earlierRunSource } from "../../task/sources/earlier-run.ts";
import { hubSource } from "../../task/sources/hub.ts";
import { type FetchedInputs, pinInputs } from "../../task/sources/pin.ts";
import type {
  InputSource,
  ProviderFetchedSource,
  SourceContext,
  TaskFileInput,
} from "../../task/sources/source.ts";
import { webSource } from "../../task/sources/web.ts";
import { parseBucketAddress } from "../bucket/address.ts";
import { pinBucketInput } from "../bucket/inputs.ts";
import { readHubLoginForInputs } from "../hub-login.ts";
import { gitSource } from "./git.ts";

/** A folder or file in S3 or a compatible store. Credentials stay on this machine, and providers get presigned URLs. */
const s3Source: ProviderFetchedSource = {
  pattern: /^s3:\/\//,
  usage: "s3://BUCKET/FOLDER",
  pin: async (input, { env, signal }) => {
    const { name, path } = parseBucketAddress(input.from.replace(/\/+$/, ""), "inputs");
    const { Bucket } = await import("../bucket/bucket.ts");
    return pinBucketInput(input, await Bucket.open(name, env, signal), { name, path, lister: "aws s3 ls" });
  },
};

/**
 * Every kind of input that is given by URL. To add one, create a file in this folder and list it here. If it needs none of
 * this machine's credentials, put it in `task/sources` instead, and also list it in `loadPickedTask` for browsers.
 * `pinBucketInput` does the work for any store that lists files and presigns URLs with signatures of 64 hex digits.
 */
export const inputSources: readonly InputSource[] = [
  hubSource,
  s3Source,
  earlierRunSource,
  gitSource,
  webSource,
];

/** Returns the first source whose pattern matches. Undefined for a path on this machine, and for an unknown address. */
export const sourceOf = (from: string): InputSource | undefined =>
  inputSources.find(({ pattern }) => pattern.test(from));

/** Pins the inputs that providers download themselves, from any source. `readInputs` collects the uploaded inputs. */
export function pinRemoteInputs(context: SourceContext): Promise<FetchedInputs> {
  return pinInputs(inputSources, { hubLogin: () => readHubLoginForInputs(context.env), ...context });
}

/** Returns the path below /input for an input that the provider downloads itself. Does not contact the source. */
export function remoteInputPathOf({ from, to }: TaskFileInput): string {
  const source = sourceOf(from);
  const suffix = source !== undefined && "pin" in source ? source.suffix : undefined;
  return to || ((suffix ? from.replace(suffix, "") : from).split("/").findLast(Boolean) ?? "");
}
