import assert from "node:assert/strict";
import { it } from "node:test";
import { checksummed, typedAddress } from "../../src/base/typed-address.ts";
import { networkSchema } from "../../src/chain/deployment.ts";
import { taskFileSchema } from "../../src/task-file/task-file.ts";
import { deployment } from "../builders.ts";

const RIGHT = "0xf39Fd6e51aad88F6F4ce6aB8827279cffFb92266";
const MISTYPED = RIGHT.replace(/6$/, "7");

it("an address is taken with its checksum, and in one case", () => {
  for (const text of [RIGHT, RIGHT.toLowerCase(), `0x${RIGHT.slice(2).toUpperCase()}`])
    assert.deepEqual([typedAddress.parse(text), checksummed(text, "--to")], [RIGHT, RIGHT]);
});

it("a wrong digit is named as a wrong checksum in arguments, task files and network files", () => {
  assert.throws(() => checksummed(MISTYPED, "--to"), { code: "USAGE", message: /^--to: .* wrong checksum/ });
  const network = { name: "n", local: true, rpcUrls: ["http://127.0.0.1"], deployment, images: {} };
  for (const [{ error }, path] of [
    [taskFileSchema.safeParse({ image: "a", command: "b", only: [MISTYPED] }), "only.0"],
    [taskFileSchema.safeParse({ image: "a", command: "b", never: [RIGHT, MISTYPED] }), "never.1"],
    [networkSchema.safeParse({ ...network, providers: [MISTYPED] }), "providers.0"],
    [
      networkSchema.safeParse({ ...network, deployment: { ...deployment, token: MISTYPED } }),
      "deployment.token",
    ],
  ] as const)
    assert.match(
      error?.issues.find((issue) => issue.path.join(".") === path)?.message ?? "",
      /checksum/,
      path,
    );
});
