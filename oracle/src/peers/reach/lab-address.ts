/**
 * Finds a workstation's address in its lab. The machine has others, such as those of Docker and of its cluster. They are the
 * same on every workstation, so a peer that dialled them would reach itself.
 */

import { createSocket } from "node:dgram";
import { lookup } from "node:dns/promises";
import { once } from "node:events";
import { readFile } from "node:fs/promises";
import { networkInterfaces } from "node:os";
import { addressScopeOf } from "@dekuper/protocol";

const isUsable = (address: string): boolean => addressScopeOf(address) !== "closed";

/**
 * Returns the address from which this machine reaches the lab's URL. On the founder's own machine that name often resolves to
 * 127.0.1.1, and the default route decides. Returns undefined while the name or a route is missing.
 */
export async function labAddressOf(labUrl: string): Promise<string | undefined> {
  const host = new URL(labUrl).hostname.replace(/^\[|\]$/g, "");
  const found = await lookup(host, { all: true, order: "ipv4first" }).catch(() => []);
  const own = Object.values(networkInterfaces()).flatMap((addresses = []) =>
    addresses.map(({ address }) => address),
  );
  const [first] = found;
  if (first === undefined) return undefined;
  // systemd resolves a machine's own name to all of its addresses.
  const isAmbiguous = found.filter(({ address, family }) => family === 4 && own.includes(address)).length > 1;
  const address =
    isUsable(first.address) && !isAmbiguous ? await sourceAddressTo(first) : await defaultRouteAddress();
  return address !== undefined && isUsable(address) ? address : undefined;
}

/** Connecting a UDP socket chooses a route, and sends nothing. */
async function sourceAddressTo({
  address,
  family,
}: {
  address: string;
  family: number;
}): Promise<string | undefined> {
  await using socket = createSocket(family === 6 ? "udp6" : "udp4");
  socket.connect(1, address);
  return await once(socket, "connect").then(
    () => socket.address().address,
    () => undefined,
  );
}

async function defaultRouteAddress(): Promise<string | undefined> {
  const routes = await readFile("/proc/net/route", "utf8").catch(() => "");
  const [, name = ""] = /^(\S+)\t0{8}(?:\t\S+){5}\t0{8}\t/m.exec(routes) ?? []; // the lowest metric comes first
  return networkInterfaces()[name]?.find(({ family, address }) => family === "IPv4" && isUsable(address))
    ?.address;
}
