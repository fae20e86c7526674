import { z } from "zod";
import { hex32 } from "../base/codecs.ts";
import { typedAddress } from "../base/typed-address.ts";
import { endpointSchema } from "../wire/sites.ts";

/** Chain ids of development chains. */
export const LOCAL_CHAIN_IDS: ReadonlySet<number> = new Set([31337, 1337]);

/** One deployment of the market: everything a client or a node needs to find it. */
export const deploymentSchema = z.object({
  chainId: z.int().positive(),
  nodeRegistry: typedAddress,
  taskRegistry: typedAddress,
  paymentEscrow: typedAddress,
  token: typedAddress,
  /** Unset in a market that was founded without one, until its founder adds it. */
  allowanceRegistry: typedAddress.optional(),
  /** The block that created it. Without this, only an archive RPC can show that the registry began empty. */
  allowanceRegistryBlock: z.int().nonnegative().optional(),
  /** Optional in the same way, as is its block. */
  endorsementRegistry: typedAddress.optional(),
  endorsementRegistryBlock: z.int().nonnegative().optional(),
  /** The number and hash of the block that deployed the contracts. A different hash at that height means a different chain. */
  deploymentBlock: z.int().nonnegative(),
  deploymentBlockHash: hex32,
});
export type Deployment = z.infer<typeof deploymentSchema>;

/**
 * The chain's display details. They are validated strictly, because the file's author chooses them and terminals and
 * wallets show them.
 */
const chainSchema = z.object({
  name: z.string().regex(/^[^\p{C}`]{1,63}$/u, "expected a name of at most 63 characters, such as Sepolia"),
  /** The symbol of the coin that pays for gas. */
  coin: z.string().regex(/^[\p{L}\p{N}$._-]{1,16}$/u, "expected a symbol such as ETH"),
  /** The URL of a block explorer. */
  explorer: z
    .string()
    .regex(/^https?:\/\/[\w.:[\]-]+(\/[\w.~%/-]*)?$/, "expected an address such as https://etherscan.io")
    .optional(),
});

const endorserSchema = z.object({
  address: typedAddress,
  name: z
    .string()
    .regex(/^[^\p{C}`]{1,63}$/u, "expected a name of at most 63 characters, such as Vision Lab")
    .optional(),
});
export type Endorser = z.infer<typeof endorserSchema>;

const HOST_AND_PORT = String.raw`([a-z0-9_-]+\.)+[a-z][a-z0-9-]*(:[1-9]\d{0,4})?`;

/** The founder's server of a lab's market, and the settings that hold for all its workstations. */
const labSchema = z.object({
  url: z
    .string()
    .refine(
      (url) => url.startsWith("https://") && URL.canParse(url) && new URL(url).origin === url,
      "expected an origin such as https://gpu1.example.org:4443",
    ),
  /** The server's self-signed certificate. */
  certificate: z
    .string()
    .max(8192)
    .regex(
      /^-----BEGIN CERTIFICATE-----\r?\n([A-Za-z0-9+/]{4}(\r?\n)?)+([A-Za-z0-9+/]{2}[A-Za-z0-9+/=]=\r?\n)?-----END CERTIFICATE-----\s*$/,
      "expected one certificate in PEM format",
    ),
  /** The account whose endorsements say who is a member or a workstation. */
  founder: typedAddress,
  /** Grows with each version of the file. */
  serial: z.int().positive().optional(),
  /** Images that an upgrade has replaced. Runs that began with one, and clients with an older file, still use them. */
  formerImages: z.array(z.string()).optional(),
  /** The hosts of the lab's own network that tasks may reach, as `HOST` for port 443 or `HOST:PORT`. */
  privateHosts: z.array(z.string().regex(new RegExp(`^${HOST_AND_PORT}$`))).optional(),
  /** The origins of the lab's own image registries. */
  registries: z.array(z.string().regex(new RegExp(`^https?://${HOST_AND_PORT}$`))).optional(),
  /** The authorities that sign for those hosts and registries, in PEM format. */
  privateCa: z.string().optional(),
});
export type Lab = z.infer<typeof labSchema>;

/** A network file (`--network`): a deployment, how to reach it, and which image names it knows. Written by `dekuper up`. */
export const networkSchema = z.object({
  name: z.string().min(1).max(63),
  /** True only for a network on a development chain: burner accounts and `localhost/` images are allowed there. */
  local: z.boolean(),
  /** Set if a local market runs its pods as ordinary user processes. The value says whether they get Linux namespaces. */
  light: z.enum(["namespaces", "processes"]).optional(),
  /** Set if the user who started such a market lets every project run there without namespaces. */
  allowsUnisolated: z.boolean().optional(),
  /** The real path of the samples in the checkout that runs such a market. That checkout already runs as the user. */
  samplesFolder: z.string().optional(),
  rpcUrls: z.array(z.url()).min(1),
  /** What people and wallets call the chain. Without it, messages name only the chain's id. */
  chain: chainSchema.optional(),
  deployment: deploymentSchema,
  /** Maps short image names, such as `torch`, to references pinned by digest. */
  images: z.record(z.string(), z.string()),
  /** The CUDA version of each image in `images` that has CUDA, keyed by short name. */
  imageCuda: z.record(z.string(), z.string().regex(/^\d{1,3}\.\d{1,3}$/)).optional(),
  /** Where `--apt` finds packages for those of `images` that name no source themselves. */
  debianMirror: z
    .url()
    .regex(/^https?:\/\/[\w.:~%/[\]-]+$/)
    .optional()
    .catch(undefined),
  /** The Helm chart that the market's providers install, if its founder has published one. */
  chart: z
    .string()
    .regex(/^oci:\/\/[\w./:@+-]{1,256}$/)
    .optional(),
  /** In a closed market, the only nodes that clients order from. Unset if the market is open. */
  providers: z.array(typedAddress).max(256).optional(),
  /** The accounts whose endorsed nodes users trust, unless they choose otherwise. */
  endorsers: z.array(endorserSchema).max(16, "expected at most 16 endorsers").optional(),
  /** Set for a market that `dekuper market create` has made. */
  lab: labSchema.optional(),
  /** STUN servers as `HOST:PORT`, which tell peers behind NAT their public address. See `rtcConfigurationOf`. */
  stunServers: z.array(endpointSchema).max(4).optional(),
});
export type Network = z.infer<typeof networkSchema>;
