/** Builders for the contracts' tests: a market on a simulated chain, its people, and the runs that they hire. */

import {
  type Deployment,
  type Extension,
  extensionTypedData,
  type Order,
  type Quote,
  quoteTypedData,
  registryPublicKey,
  signedExtension,
  signedQuote,
  taskIdOf,
} from "@dekuper/protocol";
import type { HDNodeWallet } from "ethers";
import type { Address, Hex } from "viem";
import { marketModule } from "../../ignition/modules/Market.ts";
import {
  consumer,
  DAY,
  DOLLAR,
  ethers,
  feeRecipient,
  HOUR,
  ignition,
  loadFixture,
  nextBlockAt,
  node,
  now,
  otherNode,
  owner,
} from "./chain.ts";
import { type Offer, Run } from "./run.ts";

/** One dollar a second, so that tests can count in dollars. Token base units per hour. */
export const RATE = 3_600n * DOLLAR;

export interface Terms {
  readonly order?: Partial<Order>;
  /** One lease for each; a node that is named twice uses another slot for each lease. */
  readonly nodes?: readonly HDNodeWallet[];
  /** Token base units per hour. */
  readonly ratePerHour?: bigint;
  readonly consumer?: HDNodeWallet;
}

/** An order as its consumer sends it. */
type Sent = Pick<Offer, "order" | "quotes"> & { readonly consumer?: HDNodeWallet };

let orders = 0;

export type Market = Awaited<ReturnType<typeof marketOf>>;

/** Deploys a market that is paid in this token, or in a demo token. The fee is 1 %. */
export async function marketOf(tokenAddress?: string) {
  const parameters = { Market: { feeRecipient: feeRecipient.address, feeBps: 100 } };
  const deployed = await ignition.deploy(marketModule(tokenAddress), { parameters });
  const at = {
    token: (await deployed.token.getAddress()) as Address,
    taskRegistry: (await deployed.taskRegistry.getAddress()) as Address,
    nodeRegistry: (await deployed.nodeRegistry.getAddress()) as Address,
    paymentEscrow: (await deployed.paymentEscrow.getAddress()) as Address,
  };
  const deployment: Pick<Deployment, "chainId" | keyof typeof at> = { chainId: 31_337, ...at };
  const token = await ethers.getContractAt("DemoDollar", at.token);
  const tasks = await ethers.getContractAt("TaskRegistry", at.taskRegistry);
  const nodes = await ethers.getContractAt("NodeRegistry", at.nodeRegistry);
  const escrow = await ethers.getContractAt("PaymentEscrow", at.paymentEscrow);

  const register = (which: HDNodeWallet, to = owner.address, offer = "0x7b7d") =>
    nodes.connect(which).register(registryPublicKey(which.signingKey.publicKey as Hex), to, offer);

  /** Mints tokens and deposits them. */
  const fund = async (who: HDNodeWallet, amount: bigint) => {
    await token.mint(who.address, amount);
    await token.connect(who).approve(at.paymentEscrow, amount);
    await escrow.connect(who).deposit(who.address, amount);
  };

  /** One hour prepaid, four hours at most. Each order is new. */
  const order = (changes: Partial<Order> = {}): Order => ({
    specDigest: ethers.id(`spec ${++orders}`) as Hex,
    label: ethers.id("label") as Hex,
    duration: 4 * HOUR,
    prepaid: HOUR,
    ...changes,
  });

  /** Signs as `signer` what its daemon would sign. The quote is good for a day, however slow the machine is. */
  const quote = async (
    signer: HDNodeWallet,
    taskId: Hex,
    index: number,
    { ratePerHour = RATE, slot = 0n, expiry }: { ratePerHour?: bigint; slot?: bigint; expiry?: number } = {},
  ): Promise<Quote> => {
    const nonce = await tasks["nonces(address,uint192)"](signer.address, slot);
    const terms = { taskId, index, ratePerHour, expiry: expiry ?? (await now()) + DAY, nonce };
    const { domain, types, message } = quoteTypedData(deployment, terms);
    const fields = { Quote: [...types.Quote] };
    return signedQuote(terms, (await signer.signTypedData(domain, fields, message)) as Hex);
  };

  /** Signs a new end of a lease as `signer`. Times are seconds after the run's start. */
  const extension = async (
    { taskId, startedAt }: Run,
    endsAt: number,
    { signer = node, index = 0, expiry = 30 * DAY } = {},
  ): Promise<Extension> => {
    const terms = { taskId, index, endsAt: startedAt + endsAt, expiry: startedAt + expiry };
    const { domain, types, message } = extensionTypedData(deployment, terms);
    const fields = { Extension: [...types.Extension] };
    return signedExtension(terms, (await signer.signTypedData(domain, fields, message)) as Hex);
  };

  /** An order that is not sent yet, with a quote of each node. */
  const offer = async (terms: Terms = {}): Promise<Offer> => {
    const { nodes: hired = [node], ratePerHour = RATE, consumer: from = consumer } = terms;
    const wanted = order(terms.order);
    const taskId = taskIdOf(deployment, from.address as Address, wanted);
    const quotes = await Promise.all(
      hired.map((signer, index) => {
        const slot = BigInt(hired.slice(0, index).filter((other) => other === signer).length);
        return quote(signer, taskId, index, { ratePerHour, slot });
      }),
    );
    return { order: wanted, taskId, quotes, nodes: hired, consumer: from };
  };

  /** Sends an order in the next second. */
  const send = async ({ order, quotes, consumer: from = consumer }: Sent) => {
    await nextBlockAt((await now()) + 1);
    return tasks.connect(from).createTask(order, [...quotes]);
  };

  /** Hires nodes and returns their run. */
  const hire = async (terms: Terms = {}): Promise<Run> => {
    const offered = await offer(terms);
    const sent = await send(offered);
    return new Run(tasks, offered, await now(), (await sent.wait())?.gasUsed ?? 0n);
  };

  /** What the registry knows of a node. */
  const read = async (which: HDNodeWallet) => {
    const [found] = await nodes.read([which]);
    if (found === undefined) throw new Error(`The registry returned nothing for ${which.address}.`);
    const { isRetired, paid, publicKey } = found;
    return {
      isRetired,
      paid,
      publicKey,
      owner: found.owner,
      offer: found.offer,
      seenAt: Number(found.seenAt),
    };
  };

  /** All balances in the escrow, in whole dollars. */
  const dollars = async () => {
    const of = async (who: string) => Number(await escrow.balanceOf(who)) / Number(DOLLAR);
    return {
      consumer: await of(consumer.address),
      prepaid: await of(at.taskRegistry),
      owner: await of(owner.address),
      fees: await of(feeRecipient.address),
    };
  };

  const contracts = { deployment, token, tasks, nodes, escrow };
  return { ...contracts, register, fund, order, quote, extension, offer, send, hire, read, dollars };
}

/** A market without nodes and without money. */
export const openMarket = () => marketOf();

/** A market with two nodes of one owner, and a consumer who has deposited 10,000 dollars. */
export async function busyMarket(): Promise<Market> {
  const market = await openMarket();
  await market.register(node);
  await market.register(otherNode);
  await market.fund(consumer, 10_000n * DOLLAR);
  return market;
}

/** Loads the busy market and hires on it. */
export async function marketWithRun(terms?: Terms): Promise<{ market: Market; run: Run }> {
  const market = await loadFixture(busyMarket);
  return { market, run: await market.hire(terms) };
}
