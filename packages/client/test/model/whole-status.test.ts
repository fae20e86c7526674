import { equal } from "node:assert/strict";
import { it } from "node:test";
import type { RunStatus } from "@dekuper/protocol";
import { endKindOf } from "../../src/model/ends.ts";
import { mergeSiteStatuses } from "../../src/model/whole-status.ts";
import { over } from "../watch-builders.ts";

const stoppedAs = (reason: string) =>
  ({
    ...over,
    result: { statement: { outcome: "Stopped", exitCode: 0 }, deliveryBytes: 1 },
    ended: { reason },
  }) as RunStatus;

for (const cause of ["stuck", "cannot-finish", "trains-on-cpu"])
  it(`a run ends as ${cause}, whichever of its providers found that first`, () => {
    const sites = [stoppedAs("other-provider-ended"), stoppedAs(cause)];
    for (const statuses of [sites, sites.toReversed()]) equal(endKindOf(mergeSiteStatuses(statuses)), cause);
  });
