import { deepEqual, equal, match, throws } from "node:assert/strict";
import { describe, it } from "node:test";
import type { Address } from "viem";
import { resumedProviderChoice } from "../../src/model/provider-choice.ts";
import {
  concernAbout,
  describeVerdict,
  judgeNode,
  type NodeEndorsement,
  trustPolicyOf,
} from "../../src/model/trust.ts";
import {
  decodeUserTrust,
  EMPTY_USER_TRUST,
  editUserTrust,
  encodeUserTrust,
  type TrustEdit,
} from "../../src/model/user-trust.ts";
import { address } from "../builders.ts";

const [node, other, lab, rival] = [address(0xabc), address(2), address(0xdef), address(4)];
const suggesting = { endorsers: [{ address: lab, name: "lab" }] };
const entry = (status: NodeEndorsement["status"], endorser = lab) => ({ endorser, subject: node, status });
const after = (...edits: [TrustEdit["kind"], Address][]) =>
  edits.reduce(
    (user, [kind, address]) => editUserTrust(user, { kind, address }, suggesting),
    EMPTY_USER_TRUST,
  );

describe("the verdict on a node", () => {
  const judged = (policy: Parameters<typeof trustPolicyOf>, choice?: Parameters<typeof judgeNode>[2]) => {
    const { isTrusted, isAdmitted, reason } = judgeNode(trustPolicyOf(...policy), node, choice);
    return `${isTrusted ? "trusted" : isAdmitted ? "admitted" : "refused"}: ${reason}`;
  };

  it("trusts one that the user, `only`, the market or a chosen endorser names", () => {
    equal(judged([{}, after(["add", node]), []]), "trusted: added");
    equal(judged([suggesting, after(), []], { only: [node] }), "trusted: only");
    equal(judged([{ providers: [node] }, after(), []]), "trusted: market");
    equal(judged([suggesting, after(), [entry("active")]]), "trusted: endorsed");
    equal(
      judged([suggesting, after(["add-endorser", rival]), [entry("revoked"), entry("active", rival)]]),
      "trusted: endorsed",
    );
  });

  it("lets a block override all of them, in any spelling", () => {
    const user = after(["add", node], ["block", node.toLowerCase() as Address]);
    equal(
      judged([{ ...suggesting, providers: [node] }, user, [entry("active")]], {
        only: [node],
        trust: "anyone",
      }),
      "refused: blocked",
    );
  });

  it("refuses a stranger unless the run trusts anyone", () => {
    equal(judged([suggesting, after(), [entry("active", rival)]], { among: [node] }), "refused: stranger");
    equal(judged([suggesting, after(), []], { trust: "anyone" }), "admitted: anyone");
  });

  it("refuses one whose endorsement has ended or cannot be read", () => {
    for (const status of ["revoked", "expired", "changed-hands", "retired"] as const)
      equal(judged([suggesting, after(), [entry(status)]]), "refused: lapsed");
    equal(judged([suggesting, after(), undefined]), "refused: unverified");
    equal(judged([suggesting, after(["add", node]), undefined]), "trusted: added");
  });

  it("admits everybody without a policy, which a block does not create", () => {
    equal(judged([{}, after(["block", other]), []]), "admitted: no-policy");
  });

  it("does not open the market when the last endorser or node is removed", () => {
    equal(judged([suggesting, after(["remove-endorser", lab]), [entry("active")]]), "refused: stranger");
    equal(judged([{}, after(["add", other], ["remove", other]), []]), "refused: stranger");
  });

  it("names a revocation before a launch that admits the node anyway", () => {
    const policy = trustPolicyOf(suggesting, after(), [entry("revoked")]);
    for (const choice of [{ only: [node] }, { trust: "anyone" as const }])
      match(describeVerdict(judgeNode(policy, node, choice)), /, although lab has revoked its endorsement$/);
  });

  it("reports a chosen endorser's revocation even if the node stays admitted", () => {
    const concern = (one: NodeEndorsement) =>
      concernAbout(trustPolicyOf(suggesting, after(), [one]), node, { only: [node] });
    equal(concern(entry("revoked"))?.revokedBy?.name, "lab");
    deepEqual([concern(entry("expired")), concern(entry("revoked", rival))], [undefined, undefined]);
  });
});

describe("the choice of a resumed run", () => {
  it("inherits `only`, but not the admission of strangers", () => {
    deepEqual(resumedProviderChoice({ only: [node], trust: "anyone" }, undefined), {
      only: [node],
      onlySource: "earlier-run",
    });
  });

  it("lets a newly picked node replace the earlier `only`, without trusting it", () => {
    deepEqual(resumedProviderChoice({ only: [node] }, { among: [other] }), { among: [other] });
    deepEqual(resumedProviderChoice({ only: [node] }, { among: [node] })?.only, [node]);
  });
});

describe("the stored trust settings", () => {
  it("are refused if they are damaged or newer", () => {
    const user = after(["block", node]);
    deepEqual(decodeUserTrust(encodeUserTrust(user)), user);
    for (const text of ["", "{}", JSON.stringify({ ...user, blocked: ["0x12"] })])
      throws(() => decodeUserTrust(text), { code: "STATE_DAMAGED", retryable: true });
    throws(() => decodeUserTrust(JSON.stringify({ ...user, version: 2 })), { code: "VERSION_UNSUPPORTED" });
  });
});
