import assert from "node:assert/strict";
import { it } from "node:test";
import { type Address, concat, pad } from "viem";
import { ChainReader } from "../../src/chain/reader.ts";
import { Accounts } from "../../src/offers/accounts.ts";
import { RpcServer } from "../chain/rpc-server.ts";

const LAB: Address = `0x${"11".repeat(20)}`;
const MEMBER: Address = `0x${"22".repeat(20)}`;
const CONTRACT: Address = `0x${"33".repeat(20)}`;

it("admits an allowance only if no RPC says that it is closed", async (t) => {
  const isServed = async (...closed: boolean[]): Promise<boolean> => {
    const rpcs = await Promise.all(
      closed.map((isClosed) =>
        RpcServer.start(t, { eth_call: () => concat([pad(LAB), pad(isClosed ? "0x01" : "0x"), pad("0x")]) }),
      ),
    );
    const reader = new ChainReader({ rpcUrls: rpcs.map(({ url }) => url), clock: Date });
    const deployment = {
      paymentEscrow: CONTRACT,
      taskRegistry: CONTRACT,
      token: CONTRACT,
      allowanceRegistry: CONTRACT,
    };
    return new Accounts(reader, deployment, Date).isServed(MEMBER, [LAB]);
  };
  assert.deepEqual([await isServed(false, false), await isServed(true, true)], [true, false]);
  await assert.rejects(isServed(false, true), { message: /RPCs disagree/, retryable: true });
});
