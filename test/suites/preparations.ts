/** What is built or installed before the suites that need it. */
import type { Need, Prepared, Suite } from "../lib/suite.ts";

const KUBERNETES = "devnet/kubernetes/src/main.ts";
const LIGHT = "devnet/light/src/prepare-main.ts";

const preparation = (
  name: string,
  args: readonly string[],
  prepares: readonly Prepared[],
  needs: readonly Need[],
): Suite => ({
  group: "preparation",
  name: `prepare ${name}`,
  command: ["node", ...args],
  counts: "command",
  prepares,
  needs,
});

/** Each takes up to minutes on a new machine, and seconds later. */
export const preparations: readonly Suite[] = [
  preparation("the contracts", ["node_modules/.bin/hardhat", "build", "--no-tests"], ["contracts"], []),
  preparation("Kubernetes", [KUBERNETES, "build"], ["kubernetes"], ["kubernetes", "go"]),
  preparation("the pods' images", [KUBERNETES, "images"], ["kubernetes", "images"], ["kubernetes", "go"]),
  preparation("the light cluster", [LIGHT], ["light"], []),
  preparation("the light cluster's torch", [LIGHT, "torch"], ["light-torch"], []),
  preparation("geth", ["packages/provision/src/geth.ts"], ["geth"], ["go"]),
  preparation("the guests", ["test/guest/prepare.ts"], ["guests"], ["kubernetes", "gcc"]),
  preparation("the releases", ["test/releases/install.ts"], ["releases"], ["git-history"]),
  {
    ...preparation(
      "the newest Kubernetes",
      [KUBERNETES, "build"],
      ["newest-kubernetes"],
      ["kubernetes", "go"],
    ),
    env: { DEKUPER_KUBERNETES: "source" },
  },
];
