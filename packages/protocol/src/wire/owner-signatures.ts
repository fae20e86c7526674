/**
 * The EIP-712 messages that a node's owner signs. Each names the market, the node and an expiry. A session also names the
 * libp2p peer that may use it, and a command names the daemon's one-time nonce, so a copy of either is worthless. Prices
 * and deadlines are text, so that the owner can check them in the wallet.
 */

import { type Address, formatUnits, type Hex, type TypedDataDefinition } from "viem";
import { TOKEN_DECIMALS } from "../chain/money.ts";
import { domainOf, type SigningDomain } from "../chain/typed-data.ts";
import type { NodePrices, OwnerCommand } from "./owner.ts";

/** How long signatures are valid, in seconds. Daemons accept twice as long, to allow for clock skew. */
export const OWNER_SIGNATURE_SECONDS = { session: 3_600, command: 600 } as const;
/** How long both kinds may be valid if a contract wallet signs, which may have to collect approvals from several people. */
export const MULTISIG_SIGNATURE_SECONDS: number = 3 * 86_400;

export function ownerSessionTypedData(
  domain: SigningDomain,
  {
    nodes,
    peerId,
    expiry,
  }: { readonly nodes: readonly Address[]; readonly peerId: string; readonly expiry: number },
): TypedDataDefinition {
  return {
    domain: domainOf(domain),
    types: {
      ViewNodes: [
        { name: "nodes", type: "address[]" },
        { name: "peerId", type: "string" },
        { name: "expiry", type: "uint32" },
      ],
    },
    primaryType: "ViewNodes",
    message: { nodes, peerId, expiry },
  };
}

export function ownerCommandTypedData(
  domain: SigningDomain,
  node: Address,
  {
    command,
    nonce,
    expiry,
  }: { readonly command: OwnerCommand; readonly nonce: Hex; readonly expiry: number },
): TypedDataDefinition {
  const [primaryType, terms] = termsOf(command);
  const fields = [
    { name: "node", type: "address" },
    ...Object.keys(terms).map((name) => ({ name, type: "string" })),
    { name: "nonce", type: "bytes32" },
    { name: "expiry", type: "uint32" },
  ];
  return {
    domain: domainOf(domain),
    types: { [primaryType]: fields } as never, // viem types only names that are literals
    primaryType,
    message: { node, ...terms, nonce, expiry },
  };
}

function termsOf(command: OwnerCommand): [type: string, terms: Record<string, string>] {
  switch (command.action) {
    case "set-prices": {
      const { gpuHour, vCpuHour, gpus = {} } = decimalPrices(command.rates);
      return ["SetPrices", { gpuHour, vCpuHour, byModel: JSON.stringify(gpus, Object.keys(gpus).sort()) }];
    }
    case "reset-prices":
      return ["ResetPrices", {}];
    case "drain":
      return [
        "Drain",
        { deadline: command.by === undefined ? "none" : new Date(command.by * 1000).toISOString() },
      ];
    case "resume":
      return ["Resume", {}];
  }
}

/** Converts prices from base units to decimal tokens, as a node's configuration has them. */
export function decimalPrices({ gpuHour, vCpuHour, gpus }: NodePrices): {
  gpuHour: string;
  vCpuHour: string;
  gpus?: Record<string, string>;
} {
  const decimal = (price: bigint): string => formatUnits(price, TOKEN_DECIMALS);
  const models = Object.entries(gpus ?? {}).map(([model, price]) => [model, decimal(price)] as const);
  return {
    gpuHour: decimal(gpuHour),
    vCpuHour: decimal(vCpuHour),
    ...(gpus && { gpus: Object.fromEntries(models) }),
  };
}
