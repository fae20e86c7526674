import assert from "node:assert/strict";
import { readdirSync, readFileSync, renameSync } from "node:fs";
import { join } from "node:path";
import { after, describe, it } from "node:test";
import { reuseCommandProcesses } from "../kit/command-pool.ts";
import { loseProvider } from "../kit/faults.ts";
import { askHere, jsonHere, outputHere, runHere } from "../kit/in-process.ts";
import { TestMarket } from "../kit/market.ts";
import { HOLD, type TaskFields } from "../kit/tasks.ts";
import { until } from "../kit/until.ts";
import type { User } from "../kit/user.ts";

reuseCommandProcesses();
const network = await TestMarket.open({ mode: "light", providers: 4, unendorsed: [0, 2, 3] });
after(() => network[Symbol.asyncDispose]());

const [stranger, trusted] = [network.provider(0).operator, network.provider(1).operator];
const TOKEN = `hf_${"NotReal1".repeat(4)}`;
const SECRET = ["--env", `HF_TOKEN=${TOKEN}`];
const SAVE = 'echo saved >>"$CHECKPOINT_DIR/state"; echo saved >>/output/model';

/** Chooses a provider without `--only`, which would make it trusted. */
const among = (...indexes: number[]): string[] => [
  "--trust",
  "anyone",
  ...network.record.providers.flatMap(({ operator: { address } }, at) =>
    indexes.includes(at) ? [] : ["--never", address],
  ),
];

function runOf(user: User, name: string, command: string, fields?: TaskFields): string[] {
  return [
    "run",
    user.path(user.task(name, command, fields)),
    "--to",
    user.path(`result-${crypto.randomUUID()}`),
  ];
}

async function assertRefused(
  user: User,
  args: readonly string[],
  source: RegExp,
  { address } = stranger,
): Promise<void> {
  const { code, stderr } = await runHere([...args, ...SECRET, "--yes"], user);
  assert.equal(code, 1, stderr);
  assert.match(stderr, new RegExp(`${address}.*${source.source}.*--trust-saved`, "s"));
}

describe("secrets", { concurrency: true }, () => {
  it("are listed, masked and stored encrypted, whether a flag, the file or the command has them", async () => {
    const { user } = await network.consumer();
    const fields = { env: { DB_PASSWORD: "NotReal2", MAX_TOKENS: 512000 }, setup: "export API_KEY=NotReal3" };
    const args = [
      ...runOf(
        user,
        "masked",
        "echo got $HF_TOKEN $DB_PASSWORD $API_KEY --password NotReal4 $MAX_TOKENS; exit 1",
        fields,
      ),
      ...SECRET,
    ];
    const plan = await outputHere(user, ...args, "--dry-run");
    assert.match(plan, /^secrets.*DB_PASSWORD, HF_TOKEN, --password in the command, API_KEY in the setup/m);
    const { stdout, stderr } = await runHere([...args, "--yes"], user);
    assert.match(stdout, /^got \*\*\* \*\*\* \*\*\* --password \*\*\* 512000$/m);
    const stored = [user.stateDir, user.project]
      .flatMap((folder) => readdirSync(folder, { recursive: true, withFileTypes: true }))
      .filter((entry) => entry.isFile() && entry.name !== "masked.yaml")
      .map(({ parentPath, name }) => readFileSync(join(parentPath, name), "latin1"));
    for (const text of [plan, stdout, stderr, await outputHere(user, "show", "masked", "--json"), ...stored])
      assert.doesNotMatch(text, /NotReal/);
  });

  it("need consent beside work that a stranger saved, even after a run at a trusted node", async () => {
    const { user } = await network.consumer();
    const train = () => runOf(user, "train", SAVE, { cache: false });
    // A resumed run inherits `--never`.
    await outputHere(user, "trust", "block", trusted.address);
    await outputHere(user, ...train(), ...among(0, 1));
    await outputHere(user, "trust", "remove", trusted.address);
    await assertRefused(user, [...train(), "--resume"], /the saved work/);
    const intoSecond = train().with(-1, user.path("second"));
    const { id } = await jsonHere<{ id: string }>(user, ...intoSecond, "--resume");
    await assertRefused(user, [...train(), "--resume"], /the saved work/);
    assert.match(
      await outputHere(user, ...train(), "--resume", ...SECRET, "--dry-run"),
      /could have put code/,
    );
    renameSync(user.path("second"), user.path("best"));
    for (const input of ["run://train/model", "best/output/model"])
      await assertRefused(user, runOf(user, "eval", "true", { inputs: [input] }), /the result/);
    const other = user.otherMachine();
    await assertRefused(other, [...runOf(other, "train", SAVE), "--resume", id], /the saved work/);
    const answers = [
      [/Launch on.*\?/s, "y\n"],
      [/Load these files beside HF_TOKEN\?/, "y\n"],
    ] as const;
    const { code, seen } = await askHere([...train(), "--resume", ...SECRET], {
      stateDir: user.stateDir,
      answers,
    });
    assert.equal(code, 0, seen);
    await outputHere(user, ...train(), "--resume", ...SECRET, "--trust-saved");
  });

  it("need consent beside a stranger's volume, and beside caches that a run with that volume saved", async () => {
    const { user } = await network.consumer();
    const command = "echo x >>/data/file; echo x >>~/.cache/pip/wheel";
    const fill = () => runOf(user, "fill", command, { volumes: { data: "/data" } });
    await outputHere(user, ...fill(), ...among(0));
    await outputHere(user, ...fill());
    await assertRefused(user, fill(), /the volume data/);
    await assertRefused(user, runOf(user, "plain", "true"), /the project's caches/);
    await user.run("volume", "remove", "cache:");
    await outputHere(user, ...runOf(user, "plain", "true"), ...SECRET);
  });

  it("need no consent beside a trusted node's result, on any machine, until that node is blocked", async () => {
    const { user } = await network.consumer();
    await outputHere(user, ...runOf(user, "unrelated", "true"), ...among(0));
    await outputHere(user, ...runOf(user, "train", SAVE));
    const evaluate = (who: User) => runOf(who, "eval", "true", { inputs: ["run://train/model"] });
    const other = user.otherMachine();
    await outputHere(other, ...evaluate(other), ...SECRET);
    await outputHere(user, "trust", "block", trusted.address);
    await assertRefused(user, [...evaluate(user), "--only", stranger.address], /the result/, trusted);
  });

  it("go to a stranger's background replacement, but not to a node that was refused them", async () => {
    const { user } = await network.consumer();
    const [lost, next] = [network.provider(2), network.provider(3).operator];
    const others = [stranger, next].map(({ address }) => address);
    for (const node of others) await outputHere(user, "trust", "block", node);
    await user.run(...runOf(user, "long", `echo got ${TOKEN}; ${HOLD}`), ...among(0, 2, 3), "--detach");
    await user.untilLogged("long", /got \*\*\*/);
    for (const node of others) await outputHere(user, "trust", "remove", node);
    const answers = [
      [/Move there\?/, "y\n"],
      [/Give it a secret in the command\?/, "n\n"],
    ] as const;
    const { seen } = await askHere(["move", "long"], { stateDir: user.stateDir, answers });
    const accepted = seen.includes(stranger.address) ? next : stranger;
    assert.match(seen, /You refused/);
    await loseProvider(network, lost);
    const shown = await until(
      "the run is at the other node",
      async () => {
        const run = await jsonHere<{ node: string; phase: string }>(user, "show", "long");
        return run.node !== lost.operator.address && run.phase === "running" ? run : undefined;
      },
      { timeoutMs: 240_000, intervalMs: 2_000 },
    );
    assert.equal(shown.node, accepted.address);
    await user.untilLogged("long", /got \*\*\*/);
  });
});
