import { newestRelease } from "./releases.ts";
import { describeTogether } from "./together.ts";

await describeTogether(newestRelease);
