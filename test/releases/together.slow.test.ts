import { releases } from "./releases.ts";
import { describeTogether } from "./together.ts";

for (const release of releases) await describeTogether(release);
