import { deepEqual } from "node:assert/strict";
import { it } from "node:test";
import { hashOfCode } from "../../client/src/chain/fingerprint.ts";
import {
  allowanceRegistryBytecode,
  endorsementRegistryBytecode,
  taskRegistryBytecode,
} from "../src/bytecode.ts";

// If a compiler or an edit changes the code, `inspectMarket` needs the former fingerprints in `older-contracts`.
it("the contracts have the fingerprints of release 0.7.0, so that its markets are recognised", () => {
  deepEqual(
    [taskRegistryBytecode, allowanceRegistryBytecode, endorsementRegistryBytecode].map((code) =>
      hashOfCode(code),
    ),
    [
      "0xdab56a8d1bda29badfe122d8f30c74c1b319a168d5c24b8590053745d4b18a32",
      "0xe8cd5de9b1efd209bb24e85adb2093e3112ca22699f828d5213d26a413e692d9",
      "0x750a53264e43e4d4ecd01be02e396f4e57790eeb82e12f21480243cf3cff50da",
    ],
  );
});
