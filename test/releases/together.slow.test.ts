import { releases } from "./releases.ts";
import { describeTogether } from "./together.ts";

for (const release of releases.slice(0, -1)) await describeTogether(release);
