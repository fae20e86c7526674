import assert from "node:assert/strict";
import { describe, it } from "node:test";
import type { Lab } from "@dekuper/protocol";
import { DekuperError } from "@dekuper/protocol";
import type { RegistryImage } from "@dekuper/protocol/node";
import { ImageChecker } from "../../src/offers/images.ts";

const { signal } = new AbortController();
const digest = `sha256:${"ab".repeat(32)}`;
const local = `localhost/busybox@${digest}`;
const remote = `ghcr.io/owner/app@${digest}`;
const ofLab = `lab.dekuper.internal/torch@${digest}`;
const unreachable = (code: "IMAGE_NOT_FOUND" | "CLUSTER_UNREACHABLE") =>
  Promise.reject(new DekuperError(code, "Nobody answers.", { retryable: true }));

/** A checker with a clock, a cluster and a registry that tests may change. */
function aChecker(world: {
  names?: readonly string[];
  isComplete?: boolean;
  isLocalNetwork?: boolean;
  cluster?: "unreachable";
  lab?: Lab;
  registry?: () => Promise<RegistryImage>;
}) {
  const state = { ...world, nowMs: 0, lists: 0, asked: [] as string[] };
  const checker = new ImageChecker({
    clock: { now: () => state.nowMs },
    driver: {
      images: async () => {
        state.lists += 1;
        if (state.cluster === "unreachable") return unreachable("CLUSTER_UNREACHABLE");
        return { names: new Set(state.names), isComplete: state.isComplete ?? true };
      },
    },
    settings: {
      isLocalNetwork: state.isLocalNetwork ?? true,
      imageHosts: ["ghcr.io", "*.pkg.dev"],
      maxImageBytes: 1_000,
    },
    currentNetwork: () => ({ images: { torch: ofLab }, lab: state.lab }),
    find: (image) => {
      state.asked.push(image);
      return state.registry?.() ?? Promise.resolve({ kind: "found", bytes: 1_000 });
    },
  });
  return {
    state,
    check: (image: string) => checker.check(image, signal),
    find: (image: string) => checker.find(image, signal),
  };
}
const refused = (reason: string) => ({ refused: { reason } });
const here = { isHere: true };
const elsewhere = { isHere: false };

describe("an image that was imported into the cluster", () => {
  it("can run if a machine has it, and asks no registry", async () => {
    const { state, check } = aChecker({ names: [local] });
    assert.deepEqual(await check(local), here);
    assert.deepEqual(state.asked, []);
  });

  it("cannot run until a machine names it", async () => {
    const { state, check } = aChecker({ names: ["localhost/busybox:1"] });
    assert.deepEqual(await check(local), refused("image-missing"));
    state.names = [local];
    state.nowMs += 3_000;
    assert.deepEqual(await check(local), here);
    assert.deepEqual(state.asked, []);
  });

  it("is looked for in one list for requests that come together", async () => {
    const { state, check } = aChecker({ names: [local] });
    await Promise.all([check(local), check(local), check(`localhost/other@${digest}`)]);
    state.nowMs += 2_999;
    await check(local);
    assert.equal(state.lists, 1);
  });

  it("is not refused for a list that was cut", async () => {
    assert.deepEqual(await aChecker({ isComplete: false }).check(local), here);
  });

  it("is refused while the cluster does not answer, and the next look asks again", async () => {
    const { state, check } = aChecker({ names: [local], cluster: "unreachable" });
    assert.deepEqual(await check(local), refused("image-unchecked"));
    delete state.cluster;
    assert.deepEqual(await check(local), here);
  });

  it("is refused on other networks", async () => {
    const { check } = aChecker({ names: [local], isLocalNetwork: false });
    assert.deepEqual(await check(local), { refused: { reason: "image-host", needs: "localhost" } });
  });
});

describe("an image of a registry", () => {
  it("is asked for once, however many requests name it", async () => {
    const { state, check } = aChecker({});
    assert.deepEqual(await Promise.all([check(remote), check(remote)]), [elsewhere, elsewhere]);
    await check(remote);
    assert.deepEqual(state.asked, [remote]);
  });

  const answers: readonly (readonly [string, RegistryImage])[] = [
    ["image-missing", { kind: "missing" }],
    ["image-platform", { kind: "other-platform" }],
    ["image-too-large", { kind: "found", bytes: 1_001 }],
  ];
  for (const [problem, answer] of answers)
    it(`is refused as ${problem}, and asked for again later`, async () => {
      const { state, check } = aChecker({ registry: async () => answer });
      const reason = async () => {
        const answer = await check(remote);
        return "refused" in answer ? answer.refused.reason : undefined;
      };
      assert.equal(await reason(), problem);
      state.nowMs += 14_999;
      assert.equal(await reason(), problem);
      assert.equal(state.asked.length, 1);
      state.registry = async () => ({ kind: "found", bytes: 1 });
      state.nowMs += 1;
      assert.equal(await reason(), undefined);
    });

  it("is refused if only the login of another consumer brought it here", async () => {
    const { state, check } = aChecker({ names: [remote], registry: async () => ({ kind: "missing" }) });
    assert.deepEqual(await check(remote), refused("image-missing"));
    state.nowMs += 15_000;
    state.registry = async () => ({ kind: "found", bytes: 1 });
    assert.deepEqual(await check(remote), here);
  });

  it("can run while its registry does not answer if it was public before", async () => {
    const { state, check } = aChecker({ names: [remote], isLocalNetwork: false });
    assert.deepEqual(await check(remote), here);
    state.nowMs += 3_600_000;
    state.registry = () => unreachable("IMAGE_NOT_FOUND");
    assert.deepEqual(await check(remote), here);
    assert.equal(state.asked.length, 2);
  });

  it("is left to the cluster's own pull on a local network whose registry cannot be asked", async () => {
    const { check } = aChecker({ registry: () => unreachable("IMAGE_NOT_FOUND") });
    assert.deepEqual(await check(remote), elsewhere);
  });

  it("is refused while the registry does not answer, which is asked less and less often", async () => {
    const { state, check } = aChecker({
      isLocalNetwork: false,
      registry: () => unreachable("IMAGE_NOT_FOUND"),
    });
    for (const [times, retrySeconds] of [5, 10, 20, 40, 60, 60].entries()) {
      assert.deepEqual(await check(remote), refused("image-unchecked"));
      state.nowMs += retrySeconds * 1_000 - 1;
      await check(remote);
      assert.equal(state.asked.length, times + 1);
      state.nowMs += 1;
    }
    state.registry = async () => ({ kind: "found", bytes: 1 });
    assert.deepEqual(await check(remote), elsewhere);
  });

  it("is asked for while the cluster does not answer", async () => {
    assert.deepEqual(await aChecker({ cluster: "unreachable" }).check(remote), elsewhere);
  });

  it("is not asked for on behalf of strangers, nor from a host that is not on the list", async () => {
    const { state, check, find } = aChecker({});
    assert.deepEqual(await find(remote), elsewhere);
    const evil = { refused: { reason: "image-host", needs: "evil.example" } };
    assert.deepEqual(await check(`evil.example/app@${digest}`), evil);
    assert.deepEqual(state.asked, []);
  });

  it("is refused while many are asked for, and old answers are forgotten", async () => {
    const answered = Promise.withResolvers<RegistryImage>();
    const { state, check } = aChecker({ registry: () => answered.promise });
    const named = (number: number) => `ghcr.io/owner/app${number}@${digest}`;
    const first = Array.from({ length: 8 }, (_, number) => check(named(number)));
    assert.deepEqual(await check(named(8)), refused("image-unchecked"));
    answered.resolve({ kind: "found", bytes: 1 });
    await Promise.all(first);
    for (let number = 8; number < 257; number += 1) await check(named(number));
    assert.equal(state.asked.length, 257);
    await check(named(256));
    assert.equal(state.asked.length, 257, "it is remembered");
    await check(named(0));
    assert.equal(state.asked.length, 258, "the oldest is not");
  });
});

it("a star in imageHosts stands for one name between dots", async () => {
  const { find } = aChecker({});
  assert.deepEqual(await find(`eu-docker.pkg.dev/a/b@${digest}`), elsewhere);
  for (const needs of ["pkg.dev", "a.b.pkg.dev", "a.pkg.dev.example.org"])
    assert.deepEqual(await find(`${needs}/a/b@${digest}`), { refused: { reason: "image-host", needs } });
});

it("accepts a lab's image that the network file names or the cluster has, without asking the founder", async () => {
  const [pulled, unknown] = [ofLab.replace("ab".repeat(32), "1".repeat(64)), ofLab.replace("torch", "other")];
  const { state, check } = aChecker({ names: [pulled], isLocalNetwork: false });
  assert.deepEqual(await Promise.all([ofLab, pulled, unknown].map(check)), [
    elsewhere,
    here,
    refused("image-missing"),
  ]);
  assert.deepEqual(state.asked, []);
});

describe("in a lab whose network file changes", () => {
  const lab: Lab = { url: "https://gpu1.example.org:4443", certificate: "", founder: "0x" };

  it("an image that an upgrade has replaced still runs, and one that was never published does not", async () => {
    const { state, check } = aChecker({ isLocalNetwork: false, lab });
    const former = ofLab.replaceAll("abab", "cdcd");
    assert.deepEqual(await check(former), refused("image-missing"));
    state.lab = { ...lab, formerImages: [former] };
    assert.deepEqual(await check(former), elsewhere);
  });

  it("a registry counts from the moment at which the founder names it, and only at that port", async () => {
    const { state, check } = aChecker({ isLocalNetwork: false, lab });
    const imageAt = (host: string) => check(`${host}/app@${digest}`);
    const closed = (needs: string) => ({ refused: { reason: "image-host", needs } });
    assert.deepEqual(await imageAt("hub.example.org:5000"), closed("hub.example.org:5000"));
    state.lab = { ...lab, registries: ["http://hub.example.org:5000"] };
    assert.deepEqual(await imageAt("hub.example.org:5000"), elsewhere);
    assert.deepEqual(await imageAt("hub.example.org"), closed("hub.example.org"));
  });
});
