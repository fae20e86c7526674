import type { Dekuper } from "@dekuper/client";

/** One key of the account, with the market and the links that act for it. */
export type Access = ReturnType<Dekuper["account"]["access"]>;
