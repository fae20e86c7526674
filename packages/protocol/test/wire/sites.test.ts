import assert from "node:assert/strict";
import { describe, it } from "node:test";
import {
  decodeSpec,
  encodeSpec,
  envelopeOf,
  ranksOfSite,
  siteOf,
  specDigest,
  type TaskSpec,
} from "../../src/index.ts";
import { spec } from "../builders.ts";

const across: TaskSpec = { ...spec, workers: 6, providers: 3 };

describe("a run with several providers", () => {
  it("gives each the same number of consecutive ranks", () => {
    assert.deepEqual(
      [0, 1, 2].map((site) => ranksOfSite(across, site)),
      [
        [0, 1],
        [2, 3],
        [4, 5],
      ],
    );
    assert.deepEqual(ranksOfSite(spec, 0), [0, 1, 2, 3]);
  });

  it("tells each node its own number of workers", () => {
    assert.equal(envelopeOf(across).workers, 2);
    assert.equal(envelopeOf(across).providers, 3);
  });

  it("numbers the sites like the leases, except for a replacement", () => {
    assert.equal(siteOf(across, 2), 2);
    assert.equal(siteOf({ ...across, site: 2 }, 0), 2);
  });

  it("is refused if its workers cannot be spread evenly", () => {
    const read = (change: Partial<TaskSpec>) => {
      const changed = { ...across, ...change };
      return () => decodeSpec(encodeSpec(changed), specDigest(changed));
    };
    assert.deepEqual(read({})(), across);
    assert.throws(read({ workers: 7 }), /workers: expected a multiple of 3, the number of providers/);
    assert.throws(read({ site: 3 }), /site: expected a site below 3/);
    assert.throws(read({ minWorkers: 3 }), /minWorkers: expected none with several providers/);
  });
});
