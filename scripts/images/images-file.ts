/** `images.json`: what `npm run images` has made, for `npm run deploy`. */
import { readFileSync } from "node:fs";
import { DekuperError, decodeFile, isImageByDigest, tryParseJson } from "@dekuper/protocol";

export interface ImagesFile {
  /** The image of the daemon and the command, by digest. */
  readonly node: string;
  readonly agent: string;
  /** What Helm installs: an `oci://` address, or the name of a file beside this one. */
  readonly chart: string;
  /** How clusters get the images. Missing until a pull from the registry has shown it. */
  readonly access?: "public" | "private" | "archive";
}

export function readImagesFile(path: string): ImagesFile {
  let bytes: Buffer;
  try {
    bytes = readFileSync(path);
  } catch (cause) {
    throw invalid(`${path} cannot be read (${(cause as NodeJS.ErrnoException).code}).`);
  }
  const file = tryParseJson<ImagesFile>(decodeFile(bytes, path, "CONFIG_INVALID"));
  if (typeof file?.chart === "string" && [file.node, file.agent].every(isImageByDigest)) return file;
  throw invalid(`${path} does not name the images and the chart.`);
}

/** Returns the entries for a network file. A task can have the image with the command only if it needs no login. */
export function marketImages(path: string): Record<string, string> {
  const { node, agent, access } = readImagesFile(path);
  if (access === undefined)
    throw invalid(`Nobody has pulled the images of ${path}.`, "Run `npm run images -- --check`.");
  return { agent, ...(access === "public" && { dekuper: node }) };
}

const invalid = (message: string, hint = "`npm run images` writes dist/images/images.json.") =>
  new DekuperError("USAGE", message, { hint });
