import type { FetchedSource } from "../../task/sources/source.ts";
import { parseBucketAddress } from "../bucket/address.ts";
import { pinBucketInput } from "../bucket/inputs.ts";

/** A folder or a file in S3 or a compatible store. The login stays here: providers get links. */
export const s3Source: FetchedSource = {
  pattern: /^s3:\/\//,
  usage: "s3://BUCKET/FOLDER",
  pin: async (input, { env, signal }) => {
    const { name, path } = parseBucketAddress(input.from.replace(/\/+$/, ""), "inputs");
    const { Bucket } = await import("../bucket/bucket.ts");
    return pinBucketInput(input, await Bucket.open(name, env, signal), { name, path, lister: "aws s3 ls" });
  },
};
