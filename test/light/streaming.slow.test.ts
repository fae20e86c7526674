/** Runs the data guide's streaming example with the real `datasets`. A folder of shards stands in for the Hub. */
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { it } from "node:test";
import { privateHostsOf } from "../../devnet/market/src/private-hosts.ts";
import { indexHostsOf } from "../../packages/client/src/node/package-index.ts";
import { TestMarket } from "../kit/market.ts";

const guide = readFileSync(new URL("../../docs/guides/data.md", import.meta.url), "utf8");
const example = /^## Streaming.*?^```python\n(.*?)^```/ms.exec(guide)?.[1] ?? assert.fail();
const SCRIPT = `import json
seen, states = [], []
def train(batch):
    seen.extend(batch["id"])
    states.append(rows.state_dict())
${example}
rows.load_state_dict(states[0])
resumed = [id for batch in rows.iter(batch_size=32) for id in batch["id"]]
with open(f"rank{rank}.json", "w") as file:
    json.dump({"seen": seen, "resumed": resumed}, file)
`;

const idsOf = (shard: number) => Array.from({ length: 80 }, (_, row) => 80 * shard + row);
const linesOf = (shard: number) => idsOf(shard).map((id) => `${JSON.stringify({ id })}\n`);

it("each rank streams its own rows, and resumes after the batch that it saved", async () => {
  const hosts = await privateHostsOf((await indexHostsOf(process.env)) ?? []);
  await using market = await TestMarket.open({ mode: "light", images: ["torch"], hosts });
  const { user } = await market.consumer();
  user.write({
    "stream.py": SCRIPT,
    "requirements.txt": "datasets==5.2.0\n",
    "org/web/train-0.jsonl": linesOf(0).join(""),
    "org/web/train-1.jsonl": linesOf(1).join(""),
  });
  const flags = ["--gpu", "2", "--input", "org", "--env", "HF_HUB_OFFLINE=1", "--to", "result", "--yes"];
  await user.start("run", ...flags, "--", "torchrun", "stream.py").output();
  for (const rank of [0, 1])
    assert.deepEqual(JSON.parse(user.read(`result/output/rank${rank}.json`)), {
      seen: idsOf(rank),
      resumed: idsOf(rank).slice(32),
    });
});
