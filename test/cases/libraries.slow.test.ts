import { join } from "node:path";
import { describeCases } from "./cases.ts";
import { testLibraries } from "./libraries.ts";
import { mirroredPages } from "./mirrors.ts";
import { testResearcher } from "./researcher.ts";

await describeCases(
  [join(import.meta.dirname, "slow")],
  (...market) => {
    testLibraries(...market);
    testResearcher(...market);
  },
  await mirroredPages(),
);
