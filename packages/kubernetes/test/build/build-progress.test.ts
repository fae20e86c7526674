import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { BuildProgress, type GoPackage } from "../../src/build/build-progress.ts";

/** Packages `p0`, `p1`, ... of which the first ones are in Go's cache. */
function somePackages(count: number, cached = 0, version = "v1"): GoPackage[] {
  return Array.from({ length: count }, (_, index) => ({
    path: `p${index}`,
    version,
    isCached: index < cached,
  }));
}

describe("the progress of a build", () => {
  it("counts cached packages as done, and others as the compiler names them", () => {
    const progress = new BuildProgress(new Map([["one", somePackages(100, 40)]]));
    progress.begin("one");
    assert.equal(progress.text(0), "building one: 40 of 100 packages");
    assert.equal(progress.compiles("p40"), true);
    assert.equal(progress.compiles("# p40: syntax error"), false);
    assert.equal(progress.text(1), "building one: 41 of 100 packages");
  });

  it("estimates the time left from the packages that it compiled itself", () => {
    const progress = new BuildProgress(new Map([["one", somePackages(150, 50)]]));
    progress.begin("one");
    for (let index = 50; index < 75; index += 1) progress.compiles(`p${index}`);
    assert.equal(progress.text(100), "building one: 75 of 150 packages, about 5 min left");
    assert.equal(progress.text(10), "building one: 75 of 150 packages, under 1 min left");
  });

  it("counts a package once that two programs share, and twice in two versions", () => {
    const packages = new Map([
      ["one", somePackages(2)],
      ["two", [...somePackages(1), ...somePackages(2, 0, "v2")]],
    ]);
    const progress = new BuildProgress(packages);
    progress.begin("one");
    progress.compiles("p0");
    progress.end();
    progress.begin("two");
    assert.equal(progress.text(1), "building two: 2 of 4 packages");
  });
});
