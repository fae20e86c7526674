import { bytesToHex, type Hex, hexToBytes } from "viem";
import { z } from "zod";
import { canonicalJson, parseJson } from "../base/canonical-json.ts";
import { address, printable, uint } from "../base/codecs.ts";
import { DekuperError } from "../base/errors.ts";
import { destinationSchema } from "../task/destinations.ts";
import { isolationClasses, machineSchema } from "../task/resources.ts";
import { linksOfferSchema } from "../wire/sites.ts";

/** Longest offer that every revision of NodeRegistry stores, in bytes. Revision 2 stores twice as much. */
export const MAX_OFFER_BYTES = 1024;

/** Number of relays that a node names at most. */
export const MAX_RELAYS = 2;

const ratesSchema = z.object({ gpuHour: uint(96), vCpuHour: uint(96) });

/**
 * What a provider says about its node on the chain. Nobody checks it, and the node itself has newer
 * information. Readers ignore unknown fields.
 */
export const nodeOfferSchema = z.object({
  /** The provider's name, for people. */
  name: printable(40),
  /** Multiaddrs of the node, without the peer id, which follows from its public key. */
  addresses: z.array(z.string().max(255)).max(8),
  /** Such as `Berlin, DE`. */
  region: printable(40).optional(),
  isolation: z.enum(isolationClasses),
  /** The kinds of machines, the largest first, with the resources that tasks can use. */
  machines: z.array(machineSchema.extend({ gpuHour: uint(96).optional() })).max(8),
  /** Token base units per hour. `gpuHour` is that of the cheapest model: see `workerRateOn`. */
  rates: ratesSchema,
  /** Hosts on the Internet that tasks may connect to, and the provider's own sets of hosts. If missing, all hosts. */
  network: z.array(destinationSchema).optional(),
  /** If missing, the node takes no part in runs with several providers. */
  links: linksOfferSchema.optional(),
  /** The nodes through which this one is reached. Missing if it has an open port. */
  relays: z.array(address).max(MAX_RELAYS).optional(),
  /** Bytes of files that this node relays for others in a day. Missing if it relays only small amounts. */
  relayBytesPerDay: z.int().min(0).optional(),
});
export type NodeOffer = z.output<typeof nodeOfferSchema>;

/** Encodes an offer for NodeRegistry. Throws `CONFIG_INVALID` if it is too long. */
export function encodeNodeOffer(offer: NodeOffer, maxBytes = MAX_OFFER_BYTES): Hex {
  const bytes = canonicalJson(z.encode(nodeOfferSchema, offer));
  if (bytes.length > maxBytes) {
    throw new DekuperError(
      "CONFIG_INVALID",
      `The node's offer has ${bytes.length} bytes, at most ${maxBytes} fit on chain.`,
      { hint: "Shorten the provider's name, or announce fewer addresses." },
    );
  }
  return bytesToHex(bytes);
}

/** Reads values of a newer release as promising nothing: the weakest isolation, and no further hosts. */
const readOfferSchema = nodeOfferSchema.extend({
  isolation: z.string().transform((name) => isolationClasses.find((known) => known === name) ?? "container"),
  network: z
    .array(z.unknown())
    .transform((names) => names.flatMap((name) => destinationSchema.safeParse(name).data ?? []))
    .optional(),
});

/** Parses an untrusted offer. Returns undefined if it is not valid. */
export function decodeNodeOffer(offer: Hex): NodeOffer | undefined {
  try {
    return readOfferSchema.safeParse(parseJson(hexToBytes(offer), "offer")).data;
  } catch {
    return undefined;
  }
}
