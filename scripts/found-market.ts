/** `npm run deploy`: founds a market. `--help` lists the options, and docs/providers/found-a-market.md leads through it. */
import { existsSync } from "node:fs";
import { mkdir, writeFile } from "node:fs/promises";
import { join, relative } from "node:path";
import { createMarket } from "@dekuper/client";
import {
  chainNameAndId,
  DekuperError,
  type Deployment,
  LOCAL_CHAIN_IDS,
  type Network,
  ownRpcUrls,
  rpcTransport,
  rpcWordsOf,
  shellQuote,
} from "@dekuper/protocol";
import { BaseError, createPublicClient, encodeAbiParameters } from "viem";
import { printMarket } from "../cli/src/commands/market/join.ts";
import { keyFromFlagOrEnv } from "../cli/src/context/keys.ts";
import { readNetworkFile } from "../cli/src/context/network-file.ts";
import { exitCodeOf, printError, toDekuperError } from "../cli/src/output/errors.ts";
import { printFields } from "../cli/src/output/table.ts";
import { Terminal } from "../cli/src/output/terminal.ts";
import { chainError } from "../packages/client/src/chain/errors.ts";
import type { MarketFacts } from "../packages/client/src/chain/inspect.ts";
import type { SpendingKey } from "../packages/client/src/model/keys.ts";
import { namesOf } from "./founding/chain.ts";
import { creationOf } from "./founding/creation-gas.ts";
import { DEFAULT_CUDA, DEFAULT_IMAGES } from "./founding/default-images.ts";
import { FoundingGas } from "./founding/founding-gas.ts";
import {
  build,
  type Ignition,
  ignite,
  igniteAllowanceRegistry,
  igniteEndorsementRegistry,
  type MarketTerms,
  type RegistryDeployment,
} from "./founding/ignite.ts";
import { type Founding, mergeEndorsers, readFounding, usage } from "./founding/options.ts";
import { Signer } from "./founding/signer.ts";
import { addVerification, writeVerification } from "./founding/verification.ts";

const { env } = process;
const cwd = env.INIT_CWD ?? process.cwd();
const out = new Terminal(process, false);
try {
  await found(readFounding(process.argv.slice(2), cwd));
} catch (thrown) {
  const error = toDekuperError(thrown);
  printError(out, error, env.DEKUPER_DEBUG === "1");
  process.send?.(error.toJSON()); // to `dekuper market create`
  process.exitCode = exitCodeOf(error);
}

async function found(options: Founding): Promise<void> {
  const { name, folder } = options;
  const file = join(folder, "network.json");
  const before = existsSync(file) ? await readNetworkFile(file) : undefined;
  const rpcUrls = options.rpcUrls.length > 0 ? [...options.rpcUrls] : (before?.network.rpcUrls ?? []);
  if (before === undefined && (options.addsAllowanceRegistry || options.addsEndorsementRegistry))
    throw usage(
      `${relative(cwd, file)} does not exist. Correct --name, or put the market's network file there.`,
    );
  if (rpcUrls.length === 0)
    throw usage(
      `${relative(cwd, folder) || "."} has no market yet. Correct --name, or give --rpc-url to found one.`,
    );
  const endorsers = mergeEndorsers([...(before?.network.endorsers ?? []), ...options.endorsers]);
  const lacksEndorsements =
    before !== undefined && before.network.deployment.endorsementRegistry === undefined;
  if (lacksEndorsements && endorsers.length > 0 && !options.addsEndorsementRegistry)
    throw usage(`${name} has no endorsement registry, which endorsers need. Add --add-endorsement-registry.`);
  const own = ownRpcUrls(env) ?? rpcUrls;
  const deployment = before?.network.deployment ?? (await deployMarket(options, own));
  const chain = namesOf(deployment.chainId, options.chain, before?.network.chain);
  const providers = [...new Set([...(before?.network.providers ?? []), ...options.providers])];
  const images = { ...(before?.network.images ?? DEFAULT_IMAGES), ...options.images };
  const { torch } = DEFAULT_IMAGES;
  const known = Object.entries(before?.network.imageCuda ?? {}).filter(([name]) => !(name in options.images));
  const imageCuda = { ...(images.torch === torch && { torch: DEFAULT_CUDA }), ...Object.fromEntries(known) };
  const network: Network = {
    name,
    local: before?.network.local ?? options.isLocal,
    rpcUrls,
    ...(chain && { chain }),
    deployment,
    images,
    ...(Object.keys(imageCuda).length > 0 && { imageCuda }),
    ...(options.chart?.startsWith("oci://") && { chart: options.chart }),
    ...(providers.length > 0 && { providers }),
    ...(endorsers.length > 0 && { endorsers }),
  };
  const market = createMarket({ network: { ...network, rpcUrls: own } });
  const facts = await market.inspect();
  requireTerms(options, facts);
  const addsAllowances = options.addsAllowanceRegistry && deployment.allowanceRegistry === undefined;
  if (addsAllowances) {
    await market.requireRevision(2, "have allowances");
    network.deployment = { ...deployment, ...(await deploy(options, own, allowanceRegistryPlan())) };
  }
  const addsEndorsements = lacksEndorsements && options.addsEndorsementRegistry;
  if (addsEndorsements)
    network.deployment = {
      ...network.deployment,
      ...(await deploy(options, own, endorsementRegistryPlan(deployment))),
    };
  const { allowanceRegistry, endorsementRegistry, nodeRegistry } = network.deployment;
  if (before === undefined) await writeVerification(join(folder, "verification"), deployment, facts);
  if (allowanceRegistry !== undefined && (before === undefined || addsAllowances))
    await addVerification(join(folder, "verification"), [["AllowanceRegistry", allowanceRegistry, "0x"]]);
  if (endorsementRegistry !== undefined && (before === undefined || addsEndorsements))
    await addVerification(join(folder, "verification"), [
      [
        "EndorsementRegistry",
        endorsementRegistry,
        encodeAbiParameters([{ type: "address" }], [nodeRegistry]),
      ],
    ]);
  await mkdir(folder, { recursive: true });
  await writeFile(file, `${JSON.stringify({ ...before?.content, ...network }, null, 2)}\n`);
  const typed = (path: string) => relative(cwd, path);
  if (addsAllowances)
    out.note("Added the allowance registry. Providers restart their daemons with the new file.");
  if (addsEndorsements) out.note("Added the endorsement registry. Daemons keep running as they are.");
  if (before !== undefined && !addsAllowances && !addsEndorsements)
    out.note("The market exists, so nothing was deployed.");
  printMarket(out, network, facts);
  out.line();
  printFields(out, [
    ["its file", typed(file)],
    ["sources", typed(join(folder, "verification"))],
  ]);
  if (!("agent" in images))
    out.warn("The file has no pod agent, so each provider must name one. --images adds it.");
  if (options.endorsers.length > 0 && providers.length > 0)
    out.warn(
      `Members trust exactly the listed nodes, endorsed or not, until you delete \`providers\` in ${typed(file)}.`,
    );
  // A node registers only after it has got coin, but it never has a balance.
  for (const node of options.providers)
    if ((await market.funds(node)).free > 0n && !(await market.node(node).catch(() => undefined)))
      out.warn(
        `${node} has a balance and is no node. If it is an account, delete it from \`providers\` in ${typed(file)}.`,
      );
  out.line();
  if (options.endorsers.length > 0 && providers.length === 0) {
    out.line("With this file, members order only from nodes that they trust. Endorse each:");
    out.line("  dekuper endorsement add NODE --key ENDORSER_KEY");
  }
  out.line("Give the file to all members. Each of them runs:");
  out.line(`  dekuper market join ${shellQuote(typed(file))}`);
}

/** What one run of Ignition deploys. */
interface DeploymentPlan<Result> {
  /** Names the action in errors. */
  readonly what: string;
  /** The folder of its journal is this name and the chain's id. */
  readonly journal: string;
  /** The contracts that each transaction creates. */
  readonly transactions: readonly (readonly string[])[];
  ignite(run: Ignition): Promise<Result>;
}

function allowanceRegistryPlan(): DeploymentPlan<RegistryDeployment> {
  const transactions = [["AllowanceRegistry"]];
  return {
    what: "add the allowance registry",
    journal: "allowances",
    transactions,
    ignite: igniteAllowanceRegistry,
  };
}

function endorsementRegistryPlan({ nodeRegistry }: Deployment): DeploymentPlan<RegistryDeployment> {
  return {
    what: "add the endorsement registry",
    journal: "endorsements",
    transactions: [["EndorsementRegistry"]],
    ignite: (run) => igniteEndorsementRegistry(run, nodeRegistry),
  };
}

function deployMarket(options: Founding, rpcUrls: readonly string[]): Promise<Deployment> {
  const { token, feeBps = token === "Credits" ? 0 : 100 } = options.terms;
  if (token === undefined)
    throw usage("Give --token ADDRESS of the payment token, or --credits for a new one.");
  const market = [
    ["TaskRegistry", "NodeRegistry", "PaymentEscrow"],
    ["AllowanceRegistry"],
    ["EndorsementRegistry"],
  ];
  return deploy(options, rpcUrls, {
    what: "found a market",
    journal: "chain",
    transactions: token.startsWith("0x") ? market : [[token], ...market],
    ignite: (run) => ignite({ ...options.terms, feeBps, ...run }),
  });
}

async function deploy<Result>(
  options: Founding,
  rpcUrls: readonly string[],
  plan: DeploymentPlan<Result>,
): Promise<Result> {
  const key = await keyOf(options);
  const { address } = key.account;
  const transport = rpcTransport(rpcUrls, { timeoutMs: 15_000, patienceMs: 30_000, tries: 2 });
  const client = createPublicClient({ transport });
  const unread = (cause: unknown): never => {
    throw chainError(cause, "read the chain");
  };
  const chainId = await client.getChainId().catch(unread);
  if (options.isLocal && !LOCAL_CHAIN_IDS.has(chainId))
    throw usage(`--local needs a development chain, not chain ${chainId}.`);
  const named = { chain: namesOf(chainId, options.chain), deployment: { chainId } };
  const folder = join(options.folder, "deployments", `${plan.journal}-${chainId}`);
  await build();
  const budget = new FoundingGas(
    client,
    address,
    named,
    await Promise.all(plan.transactions.map(creationOf)),
  );
  if (!existsSync(folder)) await budget.requireCoinForAll(plan.what).catch(unread);
  out.note(`Deploying on ${chainNameAndId(named)} as ${address}.`);
  const provider = new Signer(client, key.account, folder, budget);
  const run = {
    provider,
    founder: address,
    folder,
    isQuiet: LOCAL_CHAIN_IDS.has(chainId),
    tokenSetting: "--token",
  };
  try {
    await provider.recover();
    return await plan.ignite(run);
  } catch (cause) {
    if (cause instanceof DekuperError) throw cause;
    const words = cause instanceof BaseError ? rpcWordsOf(cause) : (cause as Error).message;
    const short = words.replace(/0x[0-9a-f]{200,}/gi, "0x…"); // a contract's code
    throw new DekuperError("COMPONENT_FAILED", `The deployment stopped: ${short}`, {
      hint: "The same command goes on where it stopped. For other terms, give another --name.",
      cause,
    });
  }
}

async function keyOf({ keyFile }: Founding): Promise<SpendingKey> {
  const sources = { file: keyFile, env: { ...env, DEKUPER_KEY: env.DEKUPER_DEPLOYER_KEY }, out };
  const key = await keyFromFlagOrEnv({ ...sources, signal: new AbortController().signal });
  if (key !== undefined) return key;
  throw usage("Give --key FILE, or set DEKUPER_DEPLOYER_KEY.");
}

/** Throws if the folder has a market with other terms. */
function requireTerms(
  { terms, folder }: Founding,
  { token, issuer, feeBps, feeRecipient }: MarketFacts,
): void {
  const has: MarketTerms = {
    token: terms.token === "Credits" && issuer ? "Credits" : token.address,
    feeBps,
    feeRecipient,
  };
  const keys = ["token", "feeBps", "feeRecipient"] as const;
  if (keys.every((key) => terms[key] === undefined || terms[key] === has[key])) return;
  throw new DekuperError(
    "USAGE",
    `${folder} has a market with another token or fee, and contracts never change.`,
    {
      hint: "Give another --name to found a new market.",
    },
  );
}
