import { after } from "node:test";
import { startTestChain } from "../../../packages/client/test/chain.ts";

/** The chain that all tests of a file share. */
export const chain = await startTestChain();
after(() => chain.stop());
