/**
 * A client in a process of its own: `node frozen-client.ts JSON`, with a node's entry in the directory. Each line on stdin is a step.
 * At the end of stdin it stops its links, and prints what still keeps the process alive.
 */
import { subscribe } from "node:diagnostics_channel";
import type { Socket } from "node:net";
import { createInterface } from "node:readline";
import { createNodeLinks } from "@dekuper/client/node";
import type { DirectoryNode } from "@dekuper/protocol";
import { zeroHash } from "viem";
import { newSpendingKey } from "../../src/model/keys.ts";
import { aNetwork } from "../builders.ts";

const sockets: Socket[] = [];
subscribe("net.client.socket", (message) => sockets.push((message as { socket: Socket }).socket));

const entry = JSON.parse(process.argv[2] ?? "") as DirectoryNode;
const directory = { find: () => entry, all: () => [entry], lookUp: async () => entry };
const links = createNodeLinks({ network: aNetwork(), key: newSpendingKey(), directory });
const ask = () => links.ask(entry.node, "allowance", {});
const pending: Promise<unknown>[] = [];

for await (const step of createInterface(process.stdin)) {
  if (step === "connect") await ask();
  else pending.push(Promise.allSettled([ask(), links.get(entry.node, zeroHash)]));
  console.log(step);
}
await links.stop();
console.log(`${sockets.filter(({ destroyed }) => !destroyed).length} open sockets`);
await Promise.all(pending);
