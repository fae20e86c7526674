import assert from "node:assert/strict";
import { it } from "node:test";
import { openFixture } from "../fixture.ts";
import { isAtLeast, releases } from "../releases.ts";
import { type Trained, train } from "../training.ts";
import { checkout } from "../version.ts";

/** Processors round differently. */
const TOLERANCE = 1e-4;

it("dekuper.torch resumes from the checkpoint of each release, and trains the same model as that release", async () => {
  const withTorch = releases.filter((release) => isAtLeast(release, "0.2.0"));
  const fixtures = withTorch.map(openFixture);
  const trained = await train(
    checkout,
    fixtures.map((fixture) => fixture.path("torch")),
  );
  assert.equal(trained.length, fixtures.length);
  for (const [at, { steps, weights }] of trained.entries()) {
    const released = fixtures[at]?.answer<Trained>("training") ?? assert.fail();
    const distance = Math.hypot(...released.weights.map((weight, index) => weight - Number(weights[index])));
    assert.ok(
      steps === released.steps && distance < TOLERANCE,
      `${withTorch[at]?.version}: ${steps} steps, ${distance} away`,
    );
  }
});
