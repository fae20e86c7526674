import { earlierRunSource } from "../../task/sources/earlier-run.ts";
import { hubSource } from "../../task/sources/hub.ts";
import type { InputSource } from "../../task/sources/source.ts";
import { webSource } from "../../task/sources/web.ts";
import { gitSource } from "./git.ts";
import { s3Source } from "./s3.ts";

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
