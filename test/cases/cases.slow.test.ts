import { join } from "node:path";
import { describeCases } from "./cases.ts";
import { testResearcher } from "./researcher.ts";

await describeCases([join(import.meta.dirname, "slow")], testResearcher);
