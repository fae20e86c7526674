import assert from "node:assert/strict";
import { it } from "node:test";
import { preferredIsolation } from "@dekuper/light-cluster";
import { distributionOf, modeOf, requireMode } from "../src/mode.ts";

it("a flag forces the mode, and an existing cluster needs no root", () => {
  assert.equal(modeOf({ light: true }), "light");
  assert.equal(modeOf({ kubeconfig: ["file"] }), "kubernetes");
});

it("contradictory settings are refused with their names", () => {
  assert.throws(() => modeOf({ light: true, kubernetes: true }), /--light and --kubernetes/);
  assert.throws(() => modeOf({ light: true, kubeconfig: ["file"] }), /--light and --kubeconfig/);
  assert.throws(() => preferredIsolation({ DEKUPER_LIGHT_ISOLATION: "off" }), /got off, expected none/);
});

it("a light market refuses a chain that others can reach", () => {
  assert.throws(() => modeOf({ light: true, rpcUrl: "http://127.0.0.1:1" }), /a chain of its own/);
});

it("a market on a chain that others can reach runs the supported Kubernetes", () => {
  assert.equal(distributionOf({ rpcUrl: "http://127.0.0.1:1" }), "source");
  assert.equal(distributionOf({ kubernetes: true }), undefined);
});

it("a running market is shown only if it has the mode that was asked for", () => {
  requireMode({}, "processes");
  requireMode({ light: true }, "namespaces");
  assert.throws(() => requireMode({ kubernetes: true }, "namespaces"), /A light market runs already/);
  assert.throws(() => requireMode({ light: true }, undefined), /with Kubernetes runs already/);
});
