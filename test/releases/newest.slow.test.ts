import { releases } from "./releases.ts";
import { describeTogether } from "./together.ts";

for (const release of releases.slice(-1)) await describeTogether(release);
