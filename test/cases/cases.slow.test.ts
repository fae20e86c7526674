import { join } from "node:path";
import { describeCases } from "./cases.ts";

await describeCases([join(import.meta.dirname, "slow")]);
