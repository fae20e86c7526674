/** Runs generated setups with the real pip, uv, Poetry and micromamba, in the files of the local market's image. */
import { describe } from "node:test";
import { testCachedEnvironments } from "./cached-environments.ts";
import { unpackImage } from "./image-root.ts";
import { testSetups } from "./setups.ts";

const image = await unpackImage();

// They spend most of their time waiting for the indexes.
describe("the installer", { concurrency: 4 }, () => {
  testSetups(image);
  testCachedEnvironments(image);
});
