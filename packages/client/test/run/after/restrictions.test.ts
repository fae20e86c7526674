import { deepEqual, throws } from "node:assert/strict";
import { describe, it } from "node:test";
import { inheritedProviderChoice } from "../../../src/run/after/restrictions.ts";
import { address } from "../../builders.ts";

const [a, b, c] = [address(1), address(2), address(3)];

describe("a task that gets the files of earlier runs", () => {
  it("inherits their restrictions, but none of their permissions", () => {
    const earlier = {
      only: [a, b],
      never: [c],
      region: ["DE"],
      trust: "anyone",
      interruptible: true,
    } as const;
    deepEqual(inheritedProviderChoice([earlier]), { among: [a, b], never: [c], region: ["DE"] });
  });

  it("goes only where all of them may go, and is refused if that is nowhere", () => {
    deepEqual(inheritedProviderChoice([{ only: [a, b] }, { among: [b, c] }, {}]), { among: [b] });
    throws(() => inheritedProviderChoice([{ region: ["DE"] }, { region: ["FR"] }]), { hint: /--region/ });
  });

  it("goes elsewhere if the user says so, but not for an unapproved task file", () => {
    const [earlier, typed] = [{ only: [a], never: [b, c] }, { only: [b], onlySource: "option" } as const];
    deepEqual(inheritedProviderChoice([earlier], typed), { ...typed, never: [c] });
    throws(() => inheritedProviderChoice([earlier], { only: [b], onlySource: "unapproved" }), {
      hint: /--only/,
    });
  });

  it("may use the node that only hosted their controller", () => {
    deepEqual(inheritedProviderChoice([{ never: [a], controllers: [a] }]), undefined);
  });
});
