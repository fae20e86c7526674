import { join, resolve } from "node:path";
import type { Endorser } from "@dekuper/protocol";
import { DekuperError, isImageByDigest, type Network, networkSchema } from "@dekuper/protocol";
import { Command } from "commander";
import type { Address } from "viem";
import { readAddress } from "../../cli/src/base/arguments.ts";
import { validateMarketName } from "../../cli/src/commands/market/join.ts";
import { marketImages, readImagesFile } from "../images/images-file.ts";
import type { MarketTerms } from "./ignite.ts";

/** What the founder asks for. */
export interface Founding {
  readonly name: string;
  readonly isLocal: boolean;
  /** Holds the journal and all that is written. */
  readonly folder: string;
  /** The RPCs of the network file. Empty if none is given. */
  readonly rpcUrls: readonly string[];
  /** What the founder calls the chain, in place of what viem knows. */
  readonly chain: Partial<NonNullable<Network["chain"]>>;
  readonly keyFile: string | undefined;
  readonly addsAllowanceRegistry: boolean;
  readonly addsEndorsementRegistry: boolean;
  readonly terms: MarketTerms;
  readonly images: Readonly<Record<string, string>>;
  /** The Helm chart that was built with the images. */
  readonly chart?: string | undefined;
  readonly providers: readonly Address[];
  readonly endorsers: readonly Endorser[];
}

/** The contracts' `MAX_FEE_BPS`. */
const MOST_BPS = 500;

const collect = (value: string, before: readonly string[] = []) => [...before, value];

/** Parses the command line. Paths count from the folder in which the user ran npm. */
export function readFounding(args: readonly string[], cwd: string): Founding {
  const options = new Command("npm run deploy --")
    .description(
      "Founds a market, and writes its network file. The same command goes on after a failure. Later it only adds providers, endorsers, images or a missing registry.",
    )
    .requiredOption("--name <name>", "the market's name")
    .option("--rpc-url <url>", "RPC for the network file, which all members see; can be repeated", collect)
    .option("--key <file>", "key of the founder, with coin for gas (default: DEKUPER_DEPLOYER_KEY)")
    .option("--token <address>", "the payment token, such as USDC; it needs 6 decimals")
    .option("--credits", "make a new token, which only the founder issues")
    .option("--fee <percent>", "share of each payment, at most 5 (default: 1, and 0 with --credits)")
    .option("--fee-recipient <address>", "who receives it (default: the founder)")
    .option("--images <file>", "take Dekuper's own images from the file that `npm run images` wrote")
    .option(
      "--image <name=reference>",
      "an image by digest, such as agent=HOST/NAME@sha256:…; can be repeated",
      collect,
    )
    .option("--provider <node>", "close the market to all but these nodes; can be repeated", collect)
    .option(
      "--endorser <address[=name]>",
      "members trust the nodes that it endorses; can be repeated",
      collect,
    )
    .option("--add-endorsement-registry", "deploy that contract for an existing market that has none")
    .option("--add-allowance-registry", "deploy that contract for an existing market that has none")
    .option("--chain-name <name>", "what messages and wallets call the chain (default: its known name)")
    .option("--coin <symbol>", "the coin that pays for its gas, such as ETH (default: its known coin)")
    .option("--explorer <url>", "its block explorer (default: its known explorer)")
    .option("--local", "a trial on a development chain, with images named localhost/ and private addresses")
    .option("--to <folder>", "where the files go (default: markets/NAME)")
    .addHelpText(
      "after",
      "\nDEKUPER_RPC_URL names an RPC for the deployment alone, which the file does not show.",
    )
    .parse(args, { from: "user" })
    .opts();
  const name = validateMarketName(options.name);
  if (options.credits && options.token) throw usage("--token and --credits exclude each other.");
  const token = options.credits ? "Credits" : options.token && readAddress(options.token, "--token");
  const feeRecipient = options.feeRecipient && readAddress(options.feeRecipient, "--fee-recipient");
  return {
    name,
    isLocal: options.local === true,
    folder: resolve(cwd, options.to ?? join("markets", name)),
    rpcUrls: (options.rpcUrl ?? []).map(readUrl),
    chain: readChain(options.chainName, options.coin, options.explorer),
    keyFile: options.key && resolve(cwd, options.key),
    addsAllowanceRegistry: options.addAllowanceRegistry === true,
    addsEndorsementRegistry: options.addEndorsementRegistry === true,
    terms: { token, feeRecipient, feeBps: options.fee === undefined ? undefined : readFee(options.fee) },
    images: {
      ...(options.images && marketImages(resolve(cwd, options.images))),
      ...Object.fromEntries((options.image ?? []).map(readImage)),
    },
    chart: options.images && readImagesFile(resolve(cwd, options.images)).chart,
    providers: (options.provider ?? []).map((text: string) => readAddress(text, "--provider")),
    endorsers: (options.endorser ?? []).map(readEndorser),
  };
}

function readEndorser(text: string): Endorser {
  const [address = "", ...name] = text.split("=");
  return { address: readAddress(address, "--endorser"), ...(name.length > 0 && { name: name.join("=") }) };
}

/** Lists each endorser once, with its latest name. Throws `USAGE` if clients would refuse the list. */
export function mergeEndorsers(all: readonly Endorser[]): Endorser[] {
  const merged = new Map<Address, Endorser>();
  for (const one of all) merged.set(one.address, { ...merged.get(one.address), ...one });
  const endorsers = [...merged.values()];
  const [issue] = networkSchema.shape.endorsers.safeParse(endorsers).error?.issues ?? [];
  if (issue !== undefined) throw usage(`--endorser: ${issue.message}.`);
  return endorsers;
}

function readChain(name?: string, coin?: string, explorer?: string): Founding["chain"] {
  const given = Object.entries({ name, coin, explorer }).filter(([, text]) => text !== undefined);
  const [issue] =
    networkSchema.shape.chain.unwrap().partial().safeParse(Object.fromEntries(given)).error?.issues ?? [];
  if (issue === undefined) return Object.fromEntries(given);
  const key = String(issue.path[0]);
  throw usage(`--${key === "name" ? "chain-name" : key}: ${issue.message}.`);
}

function readFee(text: string): number {
  const bps = /^\d(\.\d\d?)? ?%?$/.test(text) ? Math.round(100 * Number.parseFloat(text)) : Number.NaN;
  if (bps <= MOST_BPS) return bps;
  throw usage(`--fee: got ${text}, expected a percentage from 0 to ${MOST_BPS / 100}, such as 1.5.`);
}

function readUrl(text: string): string {
  if (/^https?:\/\//.test(text) && URL.canParse(text)) return text;
  throw usage("--rpc-url must begin with https:// or http://.");
}

function readImage(text: string): readonly [string, string] {
  const [, name, reference = ""] = /^([\w.-]+)=(.*)$/.exec(text) ?? [];
  if (name !== undefined && isImageByDigest(reference)) return [name, reference];
  throw usage(`--image: got ${text}, expected NAME=HOST/IMAGE@sha256:DIGEST.`);
}

export const usage = (message: string): DekuperError =>
  new DekuperError("USAGE", message, { hint: "`npm run deploy -- --help` lists the options." });
