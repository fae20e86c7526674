import { join } from "node:path";
import { text } from "node:stream/consumers";
import type { TestContext } from "node:test";
import { parseNetwork } from "@dekuper/client";
import { writeKeyFile } from "../../../packages/client/src/account/key-file.ts";
import { startTestChain } from "../../../packages/client/test/chain.ts";
import { scratchFolder, writeFiles } from "../../../packages/protocol/test/scratch.ts";
import { serveSelfSigned } from "../../../packages/protocol/test/tls-server.ts";
import { LAB_FILES, labsFolder, openLab, writeSettings } from "../../src/founder/lab-folder.ts";
import { Membership } from "../../src/membership/service.ts";

/** Decides the fate of one of the founder's transactions: it is lost on the way, or its acknowledgement is. */
export type Fault = () => Promise<"request" | "answer" | undefined>;

/** A lab on an existing chain. Its server makes no pass by itself, and the founder's RPC can fail. */
export async function openLabOnAnvil(t: TestContext) {
  const chain = await startTestChain("Credits");
  t.after(chain.stop);
  const forward = async (call: { id: number; method: string }): Promise<unknown> => {
    // A server that has ended cannot ask what became of its transaction.
    if (call.method === "eth_getTransactionByHash" && opened.fault)
      return { jsonrpc: "2.0", id: call.id, result: null };
    const lost = call.method === "eth_sendRawTransaction" ? await opened.fault?.() : undefined;
    const init = {
      method: "POST",
      headers: { "content-type": "application/json" },
      body: JSON.stringify(call),
    };
    const answer = lost === "request" ? undefined : await (await fetch(chain.rpcUrl, init)).json();
    return lost ? { jsonrpc: "2.0", id: call.id, error: { code: -32003, message: "lost" } } : answer;
  };
  const served = await serveSelfSigned(t, async (request, response): Promise<unknown> => {
    if (request.url === "/join") return opened.server.handler(request, response);
    if (request.url === "/names") return opened.server.namesHandler(request, response);
    response.setHeader("content-type", "application/json");
    if (request.url !== "/own-rpc") return response.end(JSON.stringify(lab.network));
    const calls = JSON.parse(await text(request));
    const answers = Array.isArray(calls) ? Promise.all(calls.map(forward)) : forward(calls);
    return response.end(JSON.stringify(await answers));
  });
  served.server.keepAliveTimeout = 60_000;
  const { address, key } = chain.deployer;
  const { url } = served.lab;
  const founder = { stateDir: scratchFolder() };
  const folder = join(labsFolder({ DEKUPER_STATE: founder.stateDir }), "lab");
  const network = JSON.stringify({
    ...chain.network,
    name: "lab",
    local: false,
    endorsers: [{ address }],
    lab: { ...served.lab, founder: address },
  });
  writeFiles(folder, {
    [LAB_FILES.key]: writeKeyFile(key),
    [LAB_FILES.tls]: "",
    [LAB_FILES.network]: network,
  });
  writeFiles(founder.stateDir, { "networks/lab.json": network, "market.json": '{"name":"lab"}' });
  const { rpcUrl } = chain;
  const { deployment } = parseNetwork(chain.network);
  writeSettings(folder, { name: "lab", url, rpcUrl, ownRpcUrls: [`${url}/own-rpc`], deployment });
  const lab = await openLab(folder);
  const log: string[] = [];
  const newServer = (): Membership => new Membership(lab, (line) => log.push(line));
  const opened = {
    chain,
    lab,
    founder,
    log,
    newServer,
    server: newServer(),
    fault: undefined as Fault | undefined,
  };
  return opened;
}
