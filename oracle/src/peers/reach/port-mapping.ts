import { createSocket } from "node:dgram";
import { once } from "node:events";
import { type Gateway, upnpNat } from "@achingbrain/nat-port-mapper";
import { isPublicAddress } from "@dekuper/protocol/node";

const ROUTER_DISCOVERY_TIMEOUT_MS = 5_000;
const ROUTER_REQUEST_TIMEOUT_MS = 20_000;
/** The router removes a port mapping that has not been renewed for this long. */
const PORT_MAPPING_TTL_MS = 3_600_000;

/** Asks the router by UPnP to forward these ports to this machine. Returns the router's public address, or throws on failure. */
export async function mapPorts(
  ports: readonly { readonly protocol: "tcp" | "udp"; readonly port: number }[],
  stopped: AbortSignal,
): Promise<string> {
  const gateway = await findGateway(
    AbortSignal.any([stopped, AbortSignal.timeout(ROUTER_DISCOVERY_TIMEOUT_MS)]),
  );
  const signal = AbortSignal.any([stopped, AbortSignal.timeout(ROUTER_REQUEST_TIMEOUT_MS)]);
  const outside = await gateway.externalIp({ signal });
  if (!isPublicAddress(outside))
    throw new Error(`the router is behind another one: its address is ${outside}`);
  const inside = await localAddressForGateway(gateway);
  for (const { protocol, port } of ports) {
    const { externalPort } = await gateway.map(port, inside, { protocol, signal });
    if (externalPort !== port) throw new Error(`the router has given port ${port} to another machine`);
  }
  return outside;
}

async function findGateway(signal: AbortSignal): Promise<Gateway> {
  const gateways = upnpNat({
    ttl: PORT_MAPPING_TTL_MS,
    autoRefresh: false,
    description: "Dekuper",
  }).findGateways({
    signal,
  });
  try {
    for await (const gateway of gateways) if (gateway.family === "IPv4") return gateway;
  } catch (error) {
    if (!signal.aborted) throw error;
  }
  throw new Error("no router answers to UPnP 2");
}

async function localAddressForGateway({ host, port }: Gateway): Promise<string> {
  const socket = createSocket("udp4");
  try {
    socket.connect(port, host);
    await once(socket, "connect");
    return socket.address().address;
  } finally {
    socket.close();
  }
}
