import { readRevision } from "@dekuper/protocol";
import { formatEther } from "viem";
import { retryUntilReachable } from "../base/retry.ts";
import { checkNetwork } from "../chain/checks.ts";
import { ChainReader } from "../chain/reader.ts";
import { TransactionQueue } from "../chain/transactions.ts";
import { GasWatch } from "../offers/availability/gas-watch.ts";
import { NodeDirectory } from "../peers/directory.ts";
import type { ChainServices, DaemonContext } from "./components.ts";
import { followLabRoster } from "./lab-roster.ts";

/** Waits for an RPC server on the expected chain, then creates the services that read from and write to that chain. */
export async function connectChain(base: DaemonContext): Promise<ChainServices> {
  const { config, network, clock, log, life } = base;
  const { deployment } = network;
  const reader = new ChainReader({ rpcUrls: config.rpcUrls ?? network.rpcUrls, lab: network.lab, clock });
  await retryUntilReachable(() => checkNetwork(reader, deployment), log, life);
  await reader.look();
  const revision = await retryUntilReachable(
    () => reader.read((client) => readRevision(client, deployment)),
    log,
    life,
  );
  const services = createChainServices(base, reader, revision);
  await services.gas.look();
  life.run(services.gas.run(life.signal));
  return { ...services, roster: await followLabRoster(base, services) };
}

/** Returns services without an RPC, which act as in an outage. They never use the contracts' revision. */
export function withoutChain(base: DaemonContext): ChainServices {
  return createChainServices(base, new ChainReader({ rpcUrls: [], clock: base.clock }), 0);
}

function createChainServices(base: DaemonContext, reader: ChainReader, revision: number): ChainServices {
  const { config, network, state, clock, log, onStep } = base;
  const { deployment } = network;
  const maxFeePerGas = BigInt(config.gas.maxFeePerGas);
  const gas = new GasWatch({
    ...base,
    reader,
    maxFeePerGas,
    pollMs: config.pollInterval,
    leases: () => state.leases.live(),
    onReserve: (wei) => base.metrics.gasReserve.set(Number(formatEther(wei))),
  });
  const queue = new TransactionQueue({
    deployment,
    account: state.account,
    reader,
    journal: state.transactions,
    isRewindable: network.lab !== undefined,
    clock,
    settings: {
      maxFeePerGas,
      replaceAfterMs: config.gas.replaceAfter * 1000,
    },
    budget: gas,
    onEvent: (event, fields) => log.info(fields, event),
    onLogs: (logs) => base.ledger.paid(logs),
    ...(onStep === undefined ? {} : { onStep }),
  });
  const directory = new NodeDirectory({ reader, deployment, clock, log });
  return { reader, revision, queue, gas, directory, roster: undefined };
}
