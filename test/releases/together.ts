/** A release and the checkout in one market, on a real chain with real pods. */

import assert from "node:assert/strict";
import { readFileSync, symlinkSync } from "node:fs";
import { join } from "node:path";
import { after, before, describe, it } from "node:test";
import { findOffers } from "@dekuper/client";
import { loadTask } from "@dekuper/client/node";
import type { Hex } from "viem";
import { tryFetchJson } from "../../cli/src/commands/node/own-node.ts";
import { until } from "../kit/until.ts";
import { whyMissing } from "./history.ts";
import { MixedMarket, type Provider } from "./mixed-market.ts";
import { firstRelease, type Release, releases } from "./releases.ts";
import { assertOffers } from "./snapshots.ts";
import { SECRET, type TourUser } from "./tour-user.ts";
import { accountTour, retireTour, runTour, type Shown, twoProvidersTour } from "./tours.ts";
import { testUpgradedCommand } from "./upgraded-command.ts";
import { checkout, type Version, versionOf } from "./version.ts";
import { volumeTour } from "./volume-tour.ts";

/** Counts in its log until the test lets it end. A second start would show in the log and in /output/starts. */
const COUNTING = `set -e
echo started >> /output/starts
step=0
until [ -e /tmp/.dekuper-end ]; do step=$((step + 1)); echo "step $step"; echo $step > "$CHECKPOINT_DIR/step"; sleep 1; done
echo $step > /output/steps`;

// The agent of 0.1.0 saves the working folder and /output as one tree, so all files return to /output.
const RESUMING =
  "set -e\nif [ -e /output/state ]; then cp /output/state /output/found; else echo saved > state; exit 3; fi";

const endCounting = (user: TourUser, name: string): Promise<unknown> =>
  user.start("shell", name, "--", "touch", "/tmp/.dekuper-end").ended;

/** The log of `COUNTING` if nothing is lost or repeated. */
const countedTo = (steps: string): string =>
  Array.from({ length: Number(steps) }, (_, index) => `step ${index + 1}\n`).join("");

export async function describeTogether(release: Release): Promise<void> {
  const skip = await whyMissing(release);
  describe(`release ${release.version} and the checkout`, { skip, timeout: 1_800_000 }, () => {
    /** Declares a test of a feature that only release 0.1.0 lacks. */
    const itAtFirstRelease = (title: string, test: () => Promise<void>): void => {
      if (release === firstRelease) it(title, test);
    };
    /** The releases between the oldest and the newest get only the tests of their upgrade and their JSON. */
    const itInFullTour = (title: string, test: () => Promise<void>): void => {
      if (release === firstRelease || release === releases.at(-1)) it(title, test);
    };
    let released: Version;
    let market: MixedMarket;
    before(async () => {
      released = await versionOf(release);
      market = await MixedMarket.open(released);
    });
    after(() => market?.[Symbol.asyncDispose]());

    async function runProgram(version: Version, provider: Provider): Promise<void> {
      const user = await market.user(version);
      user.write({ "program.mts": readFileSync(join(import.meta.dirname, "sdk-program.ts"), "utf8") });
      symlinkSync(join(version.folder, "node_modules"), join(user.project, "node_modules"));
      const script =
        'set -e\necho 42 > /output/answer\necho 7 > "$CHECKPOINT_DIR/step"\necho ready\nsleep 900';
      const file = user.task("program", script, { gpu: provider.gpu, env: ["TOKEN"] });
      assert.deepEqual(
        await user.answerOf(
          "program",
          user.program(process.execPath, ["program.mts", file, user.privateKey]),
        ),
        {
          node: provider.operator.address,
          log: "ready\n",
          shell: `${SECRET}\n`,
          usesMemory: true,
          checkpoint: "7\n",
          heard: [market.released.operator.address, market.current.operator.address].sort(),
          outcome: "Stopped",
          output: "42\n",
        },
      );
    }

    async function copyOverSsh(version: Version, { gpu }: Provider): Promise<void> {
      const user = await market.user(version);
      const text = "a line\n".repeat(500_000);
      user.write({ sent: text });
      await user.json("run --detach", user.task("box", "sleep 900", { gpu }));
      await user.json("cp", "sent", "box:/tmp/file");
      await user.json("cp", "box:/tmp/file", "back");
      assert.ok(user.read("back") === text);
      await user.json("stop", "box", "--now");
    }

    async function untilHeard({ name, statusUrl }: Provider): Promise<void> {
      await until(`a heartbeat at ${name}`, async () => {
        const status = (await tryFetchJson(`${statusUrl}/status`)) as
          | { heartbeats?: { peers: number } }
          | undefined;
        return status?.heartbeats?.peers === 1;
      });
    }

    let finishVolumeTour: () => Promise<void>;
    // A run that the released provider cannot resume, and that goes on after its upgrade.
    let waiting: TourUser;
    let file: string;
    const resume = (): string[] => ["run", file, "--resume", "--yes", "--json", "--to", "resumed"];

    describe("side by side", { concurrency: 4 }, () => {
      it("the released command works with the new daemon and agent", async () => {
        assertOffers(release, "json-run", await runTour(market, released, market.current));
      });

      it("the new command works with the released daemon and agent", async () => {
        assertOffers(release, "json-run", await runTour(market, checkout, market.released));
      });

      it("the new command gives all released JSON keys for accounts, nodes and sweeps", async () => {
        assertOffers(release, "json-account", await accountTour(market, checkout, market.current));
      });

      itInFullTour("the released SDK works with the new daemon, and hears both nodes", () =>
        runProgram(released, market.current),
      );

      itInFullTour("the new SDK works with the released daemon, and hears both nodes", () =>
        runProgram(checkout, market.released),
      );

      if (release === releases.at(-1))
        it("the new command gives the JSON keys of all releases with the new daemon", async () => {
          const keys = await runTour(market, checkout, market.current);
          for (const each of releases) assertOffers(each, "json-run", keys);
        });

      // Release 0.1.0 has no moves, volumes or ssh.
      if (release !== firstRelease) {
        testUpgradedCommand(release, () => ({ market, released }));

        it("a volume loses nothing between both commands and both nodes, and in a merge", async () => {
          finishVolumeTour = await volumeTour(market, released);
        });

        itInFullTour("each command copies files over ssh at the other's provider", async () => {
          await Promise.all([copyOverSsh(released, market.current), copyOverSsh(checkout, market.released)]);
        });
      }

      it("each daemon hears the other's heartbeats", async () => {
        await Promise.all([market.released, market.current].map(untilHeard));
      });

      itInFullTour("the released command runs one task at both providers", async () => {
        await twoProvidersTour(market, released);
      });

      it("the new command runs one task at both providers", async () => {
        assertOffers(release, "json-two-providers", await twoProvidersTour(market, checkout));
      });

      it("the released daemon declines a task with roles before the order", async () => {
        const user = await market.user(checkout);
        const roles = {
          trainer: { command: "true", resources: { gpu: market.current.gpu } },
          server: { command: "true", resources: { gpu: market.released.gpu } },
        };
        const resources = { cpu: 1, memory: "64Mi", storage: "64Mi", duration: "5m" };
        user.write({ "duo.yaml": JSON.stringify({ name: "duo", template: "batch", resources, roles }) });
        const refusal = await user.start("run", "duo.yaml", "--yes", "--json").output(1);
        assert.match(JSON.parse(refusal).error.message, /^server.*must upgrade.*roles/s);
        assert.deepEqual(await user.json("list"), []);
      });

      // Since 0.3.0, Ctrl-C leaves a supervisor in the background.
      const interruptions: readonly [NodeJS.Signals, RegExp][] = ["0.1.0", "0.2.0"].includes(release.version)
        ? [["SIGINT", /Reattaching to run/]]
        : [
            ["SIGKILL", /Reattaching to run/],
            ["SIGINT", /Following run \w+ beside another process/],
          ];
      for (const [signal, message] of interruptions)
        it(`the new command follows a run that the released one left at ${signal}, and hires nobody`, async () => {
          const user = await market.user(released);
          user.write({ "data.txt": "unchanged\n" });
          const file = user.task("begun", COUNTING, { env: ["TOKEN"], inputs: ["data.txt"] });
          const first = user.start("run", file, "--yes", "--to", "begun");
          await first.until(/^step 2$/m);
          first.child.kill(signal);
          await first.ended;
          user.command = checkout.command;
          const second = user.start("run", file, "--yes");
          await second.until(/^step 3$/m);
          assert.match(second.stderr(), message);
          assert.equal((await user.json<unknown[]>("list")).length, 1, second.stderr());
          await endCounting(user, "begun");
          await second.output();
          assert.equal(user.read("begun/log"), countedTo(user.read("begun/output/steps")));
        });

      itAtFirstRelease(
        "the new command asks for an upgrade before any order, if a run needs its saved files back",
        async () => {
          waiting = await market.user(checkout);
          file = waiting.task("resuming", RESUMING, { gpu: market.released.gpu });
          await waiting.answerOf("run", waiting.start("run", file, "--yes", "--json"), 3);
          const refused = waiting.start(...resume());
          const { error } = await waiting.answerOf<{ error: { code: string } }>("run", refused, 1);
          assert.equal(error.code, "VERSION_UNSUPPORTED", refused.stdout());
          assert.match(refused.stdout(), /upgrade/i);
          assert.equal((await waiting.json<unknown[]>("list")).length, 1);
        },
      );

      itAtFirstRelease(
        "a move away from the released provider asks for an upgrade, and the run goes on",
        async () => {
          const user = await market.user(checkout);
          const file = user.task("stays", COUNTING, { gpu: market.released.gpu });
          const follower = user.start("run", file, "--yes", "--to", "stays");
          await follower.until(/^step 2$/m);
          const move = user.start("move", "stays", "--yes");
          assert.notEqual(await move.ended, 0);
          assert.match(move.stderr(), /upgrade/i);
          await endCounting(user, "stays");
          await follower.output();
          assert.equal(user.read("stays/output/starts"), "started\n");
        },
      );

      itAtFirstRelease(
        "the new command warns that the released agent leaves secrets in the log",
        async () => {
          const user = await market.user(checkout);
          const warningsAt = async ({ gpu }: Provider): Promise<string> =>
            JSON.stringify(
              (await user.json("plan", user.task("secret", "true", { gpu, env: ["TOKEN"] }))).warnings,
            );
          assert.match(await warningsAt(market.released), /provider1.*mask/i);
          assert.doesNotMatch(await warningsAt(market.current), /mask/i);
        },
      );

      itInFullTour(
        "a task that needs a feature of a later release gets no offer from either node",
        async () => {
          const { market: chain, links, key, token } = market.network.session;
          const user = await market.user(checkout);
          const path = join(user.project, user.task("later", "true"));
          const plain = await loadTask({ path, network: chain.network, token, key });
          const task = { ...plain, spec: { ...plain.spec, needs: ["of-a-later-release"] } };
          const { offers, declined } = await until("the answers of both nodes", async () => {
            const found = await findOffers({ market: chain, links, task });
            return found.declined.some(({ isForNow }) => isForNow) ? undefined : found;
          });
          assert.deepEqual(offers, []);
          assert.equal(declined.length, 2);
          for (const { words } of declined) assert.match(words, /upgrade/i);
        },
      );
    });

    // One after the other: these tests change the released provider.
    describe("an upgrade of the released provider", () => {
      let absent: TourUser;

      it("in the middle of a lease keeps the pod, and the released follower gets the whole log and one result", async () => {
        const { gpu, agentImage } = market.released;
        absent = await market.user(released);
        const user = await market.user(released);
        const follower = user.start(
          "run",
          user.task("long", COUNTING, { gpu, env: ["TOKEN"] }),
          "--yes",
          "--to",
          "long",
        );
        await absent.json("run", absent.task("earlier", "echo before > /output/when", { gpu }));
        await follower.until(/^step 3$/m);
        const { taskId } = await user.json<Shown>("show", "long");
        const pod = await market.pod(market.released, taskId);
        assert.equal(pod.agent, agentImage);

        await market.upgrade();
        const seen = follower.stdout().match(/^step /gm)?.length ?? 0;
        await follower.until(new RegExp(`^step ${seen + 3}$`, "m"));
        assert.deepEqual(await market.pod(market.released, taskId), pod);
        await user.json("stats", "long");
        await until("a checkpoint that the new daemon took", async () => {
          await user.json("fetch --checkpoint", "long", "--to", "checkpoint");
          return Number(user.read("checkpoint/output/step")) > seen;
        });
        await endCounting(user, "long");

        await follower.output();
        const log = countedTo(user.read("long/output/steps"));
        assert.equal(user.read("long/log"), log);
        assert.equal(
          follower
            .stdout()
            .match(/^step .*\n/gm)
            ?.join(""),
          log,
        );
        assert.equal(user.read("long/output/starts"), "started\n");
        assert.doesNotMatch(follower.stderr(), /lost|replac|stopp|error/i);
        const runs = await user.json<{ taskId: Hex; state: string }[]>("list");
        assert.deepEqual(
          runs.map((run) => [run.taskId, run.state]),
          [[taskId, "completed"]],
        );
      });

      describe("afterwards", { concurrency: true }, () => {
        it("keeps the results of the released daemon", async () => {
          await absent.json("fetch", "earlier", "--to", "again");
          assert.equal(absent.read("again/output/when"), "before\n");
        });

        if (release !== firstRelease) it("keeps the volume for both commands", () => finishVolumeTour());

        itAtFirstRelease("lets the run go on that was refused", async () => {
          const resumed = waiting.start(...resume());
          await waiting.answerOf("run", resumed);
          assert.match(resumed.stderr(), /All come back in \/output/);
          assert.equal(waiting.read("resumed/output/found"), "saved\n");
        });
      });

      it("leaves a node that its owner can retire", async () => {
        assertOffers(release, "json-retire", await retireTour(market, checkout, market.released));
      });
    });
  });
}
