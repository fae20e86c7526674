import { deepEqual } from "node:assert/strict";
import { it } from "node:test";
import { type ObservedSite, planSites } from "../../../src/lease/watch/plan-sites.ts";
import { aRun } from "../../builders.ts";

it("a lost site is not replaced while another site's node has another protocol number", () => {
  const run = aRun();
  const twoSites = { ...run, leases: [...run.leases, ...run.leases] };
  const live: ObservedSite = {
    status: undefined,
    wasAsked: true,
    wasLive: true,
    isStopping: false,
    end: undefined,
  };
  const lost: ObservedSite = { ...live, end: { kind: "lost", needsProvider: true } };
  const stepBeside = (other: ObservedSite) => planSites(twoSites, [other, lost], () => "now", 0);
  deepEqual(stepBeside(live), { kind: "replace", site: 1 });
  deepEqual(stepBeside({ ...live, isOtherProtocol: true }), { kind: "wait" });
});
