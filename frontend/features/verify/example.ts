/**
 * Verifies a result that was recorded on a test market. The digests and the provider's signature are checked as for any
 * other, but this market's chain does not know the run, so the answers of the test market's chain are recorded too.
 */

import {
  decodeReceipt,
  type Receipt,
  selectFolder,
  type Verification,
  verifyFiles,
} from "@dekuper/client/internal/receipts";
import { blobFile } from "@dekuper/client/internal/results";
import { stringToBytes } from "viem";
import recorded from "./example.json" with { type: "json" };

export const EXAMPLE_TOKEN = recorded.token;
export const EXAMPLE_MODEL: string = recorded.files["output/model.json"];

/** JSON has no large integers, so the recording writes them as `"12n"`. */
const withBigInts = (_: string, value: unknown): unknown =>
  typeof value === "string" && /^\d+n$/.test(value) ? BigInt(value.slice(0, -1)) : value;

/** `model` replaces the text of the result's model file. */
export function verifyExample(model: string): Promise<Verification> {
  const receipt = decodeReceipt(stringToBytes(JSON.stringify(recorded.receipt))) as Receipt;
  const files = Object.entries({ ...recorded.files, "output/model.json": model }).map(([path, text]) =>
    blobFile(path, new Blob([text])),
  );
  const chain = {
    network: { deployment: { chainId: receipt.chainId, taskRegistry: receipt.taskRegistry } },
    run: async () => JSON.parse(JSON.stringify(recorded.run), withBigInts),
    node: async () => ({ offer: { name: recorded.provider } }),
  } as unknown as Parameters<typeof verifyFiles>[0];
  return verifyFiles(chain, receipt, selectFolder(receipt, "", files));
}
