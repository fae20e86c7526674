import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { describe, it, type TestContext } from "node:test";
import { currentNetwork, networkSchema, onLabFile, signLabFile } from "@dekuper/protocol";
import { generatePrivateKey, privateKeyToAccount } from "viem/accounts";
import { unless } from "../../../../test/lib/needs.ts";
import { scratchFolder } from "../../../protocol/test/scratch.ts";
import { serveSelfSigned } from "../../../protocol/test/tls-server.ts";
import { followLab, storeLabUpdates } from "../../src/node/lab-updates.ts";

const address = (digit: string): string => `0x${digit.repeat(40)}`;
const deployment = {
  ...{ chainId: 7, nodeRegistry: address("1"), taskRegistry: address("2"), paymentEscrow: address("3") },
  ...{ token: address("4"), deploymentBlock: 1, deploymentBlockHash: `0x${"5".repeat(64)}` },
};

/** A lab on somebody else's chain, whose server has the second version of its file. */
async function aLab(t: TestContext) {
  const founder = privateKeyToAccount(generatePrivateKey());
  const { lab } = await serveSelfSigned(t, (_request, response) => response.end(second));
  const version = (serial: number) => ({
    ...{ name: "lab", local: false, rpcUrls: ["https://chain.example"], deployment },
    images: { torch: `version ${serial}` },
    lab: { ...lab, founder: founder.address, serial },
  });
  const second: string = await signLabFile(version(2), founder);
  return { first: version(1), network: networkSchema.parse(version(1)), second, founder: founder.address };
}

describe("a lab's newer network file", { skip: unless("program:openssl") }, () => {
  it("is fetched in the background if the chain is elsewhere, and keeps what the member has changed", async (t) => {
    const { first, network, second, founder } = await aLab(t);
    const stateDir = scratchFolder({ "joined.json": JSON.stringify({ ...first, name: "mine", note: 1 }) });
    const read = (path: string) => JSON.parse(readFileSync(join(stateDir, path), "utf8"));
    t.after(storeLabUpdates(network, stateDir, join(stateDir, "joined.json")));
    t.after(followLab(network, stateDir));
    await new Promise((resolve) => t.after(onLabFile(network, resolve)));
    assert.partialDeepStrictEqual(read("joined.json"), {
      name: "mine",
      note: 1,
      images: { torch: "version 2" },
    });
    assert.deepEqual(read(`lab-updates/${founder}.json`), JSON.parse(second));
  });

  it("is taken from the state folder without a request, unless it is damaged", async (t) => {
    const { network, second, founder } = await aLab(t);
    const torchWith = (stored: string) => {
      storeLabUpdates(network, scratchFolder({ [`lab-updates/${founder}.json`]: stored }))();
      return currentNetwork(network).images.torch;
    };
    assert.deepEqual([torchWith(second.slice(0, 99)), torchWith(second)], ["version 1", "version 2"]);
  });
});
