import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { it } from "node:test";
import { parse } from "yaml";
import { Program } from "../../kit/program.ts";
import { root } from "../../lib/run-suite.ts";
import { ensureVllm } from "../downloads.ts";
import { useStandInDriver } from "../driver/stand-in.ts";

/** Prints what `vllm serve` makes of its arguments and variables, and starts nothing. */
const PARSE = `
import json, os, sys
sys.setdlopenflags(os.RTLD_LAZY)  # the stand-in driver lacks some functions that vLLM's kernels call
from vllm import envs
from vllm.entrypoints.cli.serve import ServeSubcommand
from vllm.platforms import current_platform
from vllm.utils.argparse_utils import FlexibleArgumentParser

parser, serve = FlexibleArgumentParser(), ServeSubcommand()
serve.subparser_init(parser.add_subparsers(dest="subparser"))
args = parser.parse_args()
serve.validate(args)
current_platform.validate_environ(hard_fail=True)
print(json.dumps(vars(args) | {name: getattr(envs, name) for name in dir(envs)}, default=str))
`;

// vLLM's defaults depend on the platform that it finds.
await useStandInDriver();

it("vLLM accepts the RL example's arguments and variables, which suit its trainer", async () => {
  const { trainer, rollout } = parse(readFileSync(join(root, "examples/rl/gpu.yaml"), "utf8")).roles;
  const python = await ensureVllm(rollout.image.replace(/.*:v/, ""));
  const words = rollout.command.replace(/.* vllm /, "").split(" ");
  const output = await new Program(python, ["-c", PARSE, ...words], { env: rollout.env }).output();
  const parsed = JSON.parse(output.trim().split("\n").at(-1) ?? "");
  assert.equal(parsed.model_tag, trainer.env.MODEL);
  assert.ok(parsed.enable_lora && parsed.max_lora_rank >= trainer.env.LORA_RANK);
  assert.ok(parsed.VLLM_ALLOW_RUNTIME_LORA_UPDATING && parsed.VLLM_SERVER_DEV_MODE);
});
