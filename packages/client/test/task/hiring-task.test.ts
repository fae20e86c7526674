import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { describe, it } from "node:test";
import type { Network } from "@dekuper/protocol";
import { scratchFolder } from "../../../protocol/test/scratch.ts";
import { cliTaskSettings } from "../../src/task/hiring-task.ts";
import { aNetwork } from "../builders.ts";

const images = { dekuper: "registry.example.org/node@sha256:00" };

/** Returns the task's hosts, and what its command finds after the prelude. */
function seenBy(market: Network) {
  const { network, env, prelude } = cliTaskSettings(market, `${scratchFolder()}/it's`);
  const script = `${prelude}\necho "$DEKUPER_LOOPBACK"; cat "$DEKUPER_NETWORK"`;
  const said = execFileSync("sh", ["-ec", script], { encoding: "utf8", env: { ...process.env, ...env } });
  const [loopback, file = ""] = said.split("\n");
  return { network, loopback, file: JSON.parse(file) };
}

describe("a task that hires", () => {
  it("finds the network file as it is, whatever its texts hold", () => {
    const file = {
      ...aNetwork(),
      name: "it's $(x) \\n",
      local: false,
      rpcUrls: ["https://rpc.example.org"],
      images,
    };
    assert.deepEqual(seenBy(file), { network: ["*"], loopback: "", file });
  });

  it("reaches a local market under another name", () => {
    const file = { ...aNetwork(), local: true, rpcUrls: ["http://127.0.0.1:8545"], images };
    const host = "market.dekuper.internal";
    assert.deepEqual(seenBy(file), {
      network: ["*", host],
      loopback: host,
      file: { ...file, rpcUrls: [`http://${host}:8545`] },
    });
  });

  it("has no secret URL of a local market in its command line, which other accounts can read", () => {
    const file = { ...aNetwork(), local: true, rpcUrls: ["http://127.0.0.1:8545/hush"], images };
    assert.doesNotMatch(cliTaskSettings(file, "/state").prelude, /hush/);
    assert.match(seenBy(file).file.rpcUrls[0], /hush/);
  });

  it("asks for a lab's ports, and keeps the lab's addresses", () => {
    const lab = { url: "https://gpu1:4443", certificate: "", founder: "0x" } as const;
    const file = { ...aNetwork(), local: false, rpcUrls: [`${lab.url}/rpc`], images, lab };
    assert.deepEqual(seenBy(file), { network: ["*", "market.dekuper.internal"], loopback: "", file });
  });

  it("is refused on a market without the image", () => {
    assert.throws(() => cliTaskSettings(aNetwork(), "/state"), {
      code: "CONFIG_INVALID",
      message: /no image with the command/,
    });
  });
});
