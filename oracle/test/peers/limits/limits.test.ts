import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { setImmediate } from "node:timers/promises";
import { SlotPool } from "../../../src/peers/limits/places.ts";
import { FairSharePool } from "../../../src/peers/limits/shares.ts";
import { TokenBuckets } from "../../../src/peers/limits/token-buckets.ts";

/** Places for so many, that note who was evicted. */
function somePlaces(most: number, mostOfOne = most) {
  const places = new SlotPool({ most, mostOfOne });
  const evicted: string[] = [];
  let names = 0;
  const take = (owner: string) => {
    const name = `${owner}${++names}`;
    return places.take(owner, () => evicted.push(name));
  };
  return { places, evicted, take };
}

describe("places", () => {
  it("go to newcomers, from the owner with the most of them", () => {
    const { evicted, take } = somePlaces(4);
    for (const owner of ["a", "b", "b", "b"]) take(owner);
    take("c");
    take("d");
    assert.deepEqual(evicted, ["b2", "b3"]);
  });

  it("are never taken from an owner who has fewer than the newcomer", () => {
    const { evicted, take } = somePlaces(4);
    for (const owner of ["a", "b", "c", "d"]) take(owner);
    for (let times = 0; times < 3; times++) take("a");
    assert.deepEqual(evicted, ["a1", "a5", "a6"]);
  });

  it("that are idle go before those in use", () => {
    const { evicted, take } = somePlaces(3);
    const first = take("a");
    take("a");
    take("a");
    first.touch();
    take("b");
    assert.deepEqual(evicted, ["a2"]);
  });

  it("are bounded for one owner, who then loses his own oldest", () => {
    const { evicted, take } = somePlaces(10, 2);
    for (const owner of ["a", "a", "a", "b"]) take(owner);
    assert.deepEqual(evicted, ["a1"]);
  });

  it("are free again after they were left, however often that is said", () => {
    const { places, evicted, take } = somePlaces(2);
    const first = take("a");
    take("b");
    first.leave();
    first.leave();
    first.touch();
    assert.equal(places.taken, 1);
    take("c");
    assert.deepEqual(evicted, []);
  });
});

describe("shares", () => {
  /** Takes shares, and notes in which order they were given. */
  function someShares(most: number) {
    const shares = new FairSharePool(most);
    const given: string[] = [];
    const evicted: string[] = [];
    const take = async (name: string, signal = new AbortController().signal) => {
      const place = await shares.take(name.charAt(0), () => evicted.push(name), signal);
      given.push(name);
      return place;
    };
    return { given, evicted, take };
  }

  it("go to one owner as long as there is no other", async () => {
    const { given, evicted, take } = someShares(2);
    const first = await take("a1");
    await take("a2");
    const third = take("a3");
    await setImmediate();
    assert.deepEqual(given, ["a1", "a2"]);
    first.leave();
    await third;
    assert.deepEqual(evicted, []);
  });

  it("are taken from the one who has most only for an owner who has none", async () => {
    const { given, evicted, take } = someShares(4);
    const places = [await take("a1"), await take("a2"), await take("a3"), await take("a4")];
    await take("b1");
    assert.deepEqual(evicted, ["a1"]);
    const waiting = [take("a5"), take("b2")];
    places[1]?.leave();
    await waiting[1];
    assert.deepEqual([given.at(-1), evicted], ["b2", ["a1"]]);
    places[2]?.leave();
    await waiting[0];
  });

  it("are not waited for any longer by a caller who is gone", async () => {
    const { given, take } = someShares(1);
    const first = await take("a1");
    const gone = new AbortController();
    const second = assert.rejects(take("a2", gone.signal));
    gone.abort();
    await second;
    first.leave();
    await take("a3");
    assert.deepEqual(given, ["a1", "a3"]);
  });
});

describe("token buckets", () => {
  it("fill up with time, and a refusal takes nothing", () => {
    let now = 0;
    const buckets = new TokenBuckets({ burst: 2, perSecond: 1, now: () => now });
    assert.deepEqual([buckets.take("a"), buckets.take("a"), buckets.take("a")], [0, 0, undefined]);
    assert.equal(buckets.take("b"), 0, "another owner has his own");
    assert.deepEqual([buckets.take("a", 1, 2_000), buckets.take("a", 1, 2_000)], [1_000, 2_000]);
    for (let tries = 0; tries < 1_000; tries++) assert.equal(buckets.take("a", 1, 2_000), undefined);
    now = 60_000;
    assert.equal(buckets.take("a", 3), undefined, "never more than the burst");
    assert.equal(buckets.take("a", 2), 0);
  });

  it("are remembered for a bounded number of owners", () => {
    const buckets = new TokenBuckets({ burst: 1, perSecond: 0.001, now: () => 0, maxOwners: 2 });
    for (const owner of ["a", "b", "c"]) assert.equal(buckets.take(owner), 0);
    assert.equal(buckets.take("c"), undefined);
    assert.equal(buckets.take("a"), 0, "the one that was unused for longest was forgotten");
  });
});
