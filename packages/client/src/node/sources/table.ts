import { earlierRunSource } from "../../task/sources/earlier-run.ts";
import { hubSource } from "../../task/sources/hub.ts";
import { type FetchedInputs, pinInputs } from "../../task/sources/pin.ts";
import type { FetchedSource, InputSource, SourceContext, WrittenInput } from "../../task/sources/source.ts";
import { webSource } from "../../task/sources/web.ts";
import { parseBucketAddress } from "../bucket/address.ts";
import { pinBucketInput } from "../bucket/inputs.ts";
import { gitSource } from "./git.ts";

/** A folder or a file in S3 or a compatible store. The login stays here: providers get links. */
const s3Source: FetchedSource = {
  pattern: /^s3:\/\//,
  usage: "s3://BUCKET/FOLDER",
  pin: async (input, { env, signal }) => {
    const { name, path } = parseBucketAddress(input.from.replace(/\/+$/, ""), "inputs");
    const { Bucket } = await import("../bucket/bucket.ts");
    return pinBucketInput(input, await Bucket.open(name, env, signal), { name, path, lister: "aws s3 ls" });
  },
};

/** Every kind of input that has an address. A new kind is a file in this folder, and a row here. */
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

/** `pinInputs` with all kinds of sources. `readInputs` finds the other inputs. */
export function fetchedInputsOf(context: SourceContext): Promise<FetchedInputs> {
  return pinInputs(inputSources, context);
}

/** Returns the path below /input of an input that the provider gets by itself, without asking its source. */
export function fetchedPlaceOf({ from, to }: WrittenInput): string {
  const source = sourceOf(from);
  const suffix = source !== undefined && "pin" in source ? source.suffix : undefined;
  return to || ((suffix ? from.replace(suffix, "") : from).split("/").findLast(Boolean) ?? "");
}
