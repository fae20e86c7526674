import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { envelopeOf } from "@dekuper/protocol";
import { secondsLeftInGroup } from "../../../src/leases/plan/group-deadline.ts";
import { aTaskSpec } from "../../task-spec.ts";

const plain = { ...envelopeOf(aTaskSpec()), duration: 240 };
const member = { ...plain, group: {} as NonNullable<typeof plain.group> };

describe("the time that a restart gets", () => {
  it("ends at a member's first deadline, or at the one that extensions have set", () => {
    assert.equal(secondsLeftInGroup({ envelope: member, startedAt: 1_000 }, {}, 1_220), 20);
    assert.equal(
      secondsLeftInGroup({ envelope: member, startedAt: 1_000 }, { extendedSeconds: 600 }, 1_300),
      540,
    );
  });

  it("is limited only by the lease for a first attempt, and for a run without roles", () => {
    assert.equal(secondsLeftInGroup({ envelope: member }, {}, 1_220), Infinity);
    assert.equal(secondsLeftInGroup({ envelope: plain, startedAt: 1_000 }, {}, 1_220), Infinity);
  });
});
