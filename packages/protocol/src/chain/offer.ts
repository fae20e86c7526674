import { bytesToHex, type Hex, hexToBytes } from "viem";
import { z } from "zod";
import { canonicalJson, parseJson } from "../base/canonical-json.ts";
import { address, count, printable, uint } from "../base/codecs.ts";
import { DekuperError } from "../base/errors.ts";
import { destinationSchema } from "../task/destinations.ts";
import { isolationClasses, machineSchema } from "../task/resources.ts";
import { MAX_NODE_FOLDERS, sharedFolderSchema } from "../task/shared-folders.ts";
import { linksOfferSchema } from "../wire/sites.ts";

/** The largest offer that all revisions of the NodeRegistry contract accept, in bytes. Revision 2 accepts twice as much. */
export const MAX_OFFER_BYTES = 1024;

/** The maximum number of relays that a node lists in its offer. */
export const MAX_RELAYS = 2;

/** Marks a node whose owner may preempt runs. A preempted run has `noticeSeconds` to save, and for its files to be copied. */
export const interruptibleSchema = z.object({ noticeSeconds: count(2 ** 32 - 1) });

const ratesSchema = z.object({ gpuHour: uint(96), vCpuHour: uint(96) });

/**
 * What a provider advertises about its node on the chain. It is unverified, and may be staler than what the node itself
 * reports. Readers ignore unknown fields.
 */
export const nodeOfferSchema = z.object({
  /** The provider's display name. */
  name: printable(40),
  /** Multiaddrs of the node, without the peer id, which follows from its public key. */
  addresses: z.array(z.string().max(255)).max(8),
  /** Where the node is located, such as `Berlin, DE`. */
  region: printable(40).optional(),
  isolation: z.enum(isolationClasses),
  /** The kinds of machines, the largest first, with the resources that tasks can use. */
  machines: z.array(machineSchema.extend({ gpuHour: uint(96).optional() })).max(8),
  /** Prices in token base units per hour. `gpuHour` is the price of the cheapest GPU model. See `workerRateOn`. */
  rates: ratesSchema,
  /**
   * The egress allowlist: the hosts, and provider-defined host sets, that tasks may connect to. If unset, all hosts are
   * allowed.
   */
  network: z.array(destinationSchema).optional(),
  /** How the node connects to other providers. If unset, it does not join multi-provider runs. */
  links: linksOfferSchema.optional(),
  /** Set if the node's owner may preempt runs. Such a node serves only tasks that accept that. */
  interruptible: interruptibleSchema.optional(),
  /** The nodes that relay connections to this node. Unset if it has an open port. */
  relays: z.array(address).max(MAX_RELAYS).optional(),
  /** How much file data this node relays for others per day, in bytes. Unset if it relays only small amounts. */
  relayBytesPerDay: z.int().min(0).optional(),
  /** True if the node reads the market's AllowanceRegistry, so that allowances need no voucher there. */
  readsAllowances: z.boolean().optional(),
  /** The folders that a lab's workstation mounts in members' tasks. */
  sharedFolders: z.array(sharedFolderSchema).max(MAX_NODE_FOLDERS).optional(),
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

/**
 * Tolerates offers from newer Dekuper versions: an unknown isolation class counts as the weakest, and unknown destinations
 * and folders are dropped.
 */
const lenientOfferSchema = nodeOfferSchema.extend({
  isolation: z.string().transform((name) => isolationClasses.find((known) => known === name) ?? "container"),
  network: z
    .array(z.unknown())
    .transform((names) => names.flatMap((name) => destinationSchema.safeParse(name).data ?? []))
    .optional(),
  sharedFolders: z
    .array(z.unknown())
    .transform((paths) => paths.flatMap((path) => sharedFolderSchema.safeParse(path).data ?? []))
    .optional(),
});

/** Parses an untrusted offer. Returns undefined if it is not valid. */
export function decodeNodeOffer(offer: Hex): NodeOffer | undefined {
  try {
    return lenientOfferSchema.safeParse(parseJson(hexToBytes(offer), "offer")).data;
  } catch {
    return undefined;
  }
}
