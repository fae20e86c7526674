import { doesNotMatch, equal, match } from "node:assert/strict";
import { it } from "node:test";
import type { Network, TaskSpec } from "@dekuper/protocol";
import { chainOfMarket } from "@dekuper/protocol";
import { noProviderError } from "../../src/lease/order/no-provider.ts";
import { insufficientFundsError, type Proposal } from "../../src/run/proposal.ts";
import { unreachableWarning } from "../../src/task/needed-hosts.ts";

const lab = { name: "lab", lab: {}, chain: { name: "lab" }, deployment: { chainId: 7 } } as Network;

it("a member is told to ask for the whole run's credits", () => {
  const money = { account: { free: 0n }, token: { symbol: "credits", decimals: 6 } } as unknown as Proposal;
  match(insufficientFundsError(20_000n, 23_334n, money, lab).hint, /issue 0\.03 NAME/);
  match(insufficientFundsError(20_000n, 1_234_000_000n, money, lab).hint, /issue 1234\.00 NAME/);
});

it("a founder without credits learns how to join", () => {
  const money = { account: { free: 0n }, token: { symbol: "credits", decimals: 6 } } as unknown as Proposal;
  match(insufficientFundsError(1n, 1n, money, lab).hint, /invite yourself/);
});

it("an empty market asks for a provider", () => {
  match(noProviderError({}, []).hint, /invite --node/);
});

it("a lab's chain does not repeat its name", () => {
  equal(chainOfMarket(lab), "chain 7");
});

it("a declined registry or a private host names the founder's command, but only in a lab", () => {
  const spec = { image: `hub.example.org:5000/app@sha256:${"0".repeat(64)}` } as TaskSpec;
  const declined = [
    { node: "0x", provider: "gpu1", words: "", isForNow: false, refusesRegistry: true },
  ] as const;
  match(
    noProviderError({ spec, isInLab: true }, declined).hint,
    /market allow --registry hub\.example\.org:5000/,
  );
  doesNotMatch(noProviderError({ spec }, declined).hint, /founder/);
  const [warning] = unreachableWarning([{ provider: "gpu1", unreachable: ["git.example.org"] }], true);
  match(`${warning?.message}`, /market allow git\.example\.org:PORT/);
});
